import { seconds, type TimelineEvent } from '@synkti/client/checks';
import { denialText } from '../stack/facts.ts';

const BY_OPERATOR = { drain: 'is being drained', terminate: 'is being terminated', launch: 'was launched' } as const;

/**
 * Describes an event in one line, or returns null if it is not relevant.
 *
 * @param before the events before this one
 * @param serves text for a node that is ready
 */
export function describeEvent(
  event: TimelineEvent,
  before: readonly TimelineEvent[],
  serves = 'serves',
): string | null {
  const slot = (id: string): string => {
    const launch = before.find((one) => one.type === 'launched' && one.node.instanceId === id);
    const slotLaunch = launch?.type === 'launched' ? launch.node.slotLaunch : null;
    return slotLaunch === null ? id : `slot ${slotLaunch.slot} (${id})`;
  };
  const had = (type: 'notice' | 'died' | 'rebalance', id: string): boolean =>
    before.some((one) => one.type === type && one.instanceId === id);
  switch (event.type) {
    case 'launched': {
      const { node } = event;
      const { instanceId, slotLaunch } = node;
      const last = before.findLast((one) => one.type === 'launched' && one.node.slotLaunch?.slot === slotLaunch?.slot);
      const lastId = last?.type === 'launched' ? last.node.instanceId : '';
      const isStandby = had('rebalance', lastId) && !had('notice', lastId) && !had('died', lastId);
      const role = isStandby ? 'standby node' : 'replacement';
      const what = (slotLaunch?.generation ?? 1) > 1 ? `${role} ${instanceId}` : `${instanceId} launched`;
      const type = `${node.instanceType}${node.capacityType === 'on-demand' ? ' on-demand' : ''}`;
      return `slot ${slotLaunch?.slot ?? '?'}: ${what}, ${type} in ${node.zone}`;
    }
    case 'notice':
      return `${slot(event.instanceId)}: interruption notice, ${seconds(event.deadlineMs - event.atMs)} left`;
    case 'rebalance':
      return `${slot(event.instanceId)} received a rebalance recommendation`;
    case 'died':
      return `${slot(event.instanceId)} failed without notice`;
    case 'target': {
      const last = before.findLast((one) => one.type === 'target' && one.instanceId === event.instanceId);
      if (last?.type === 'target' && last.state === event.state) return null;
      if (event.state === 'healthy') return `${slot(event.instanceId)} ${serves}`;
      if (event.state === 'draining') return `${slot(event.instanceId)} was deregistered`;
      if (event.state === 'unhealthy') return `${slot(event.instanceId)} does not respond to health checks`;
      return null;
    }
    case 'drain-report': {
      const { instanceId, steps } = event.drainSteps;
      const stop = steps.stop.endedMs;
      // A node writes its report again when it learns of its replacement.
      const isKnown = before.some(
        (one) =>
          one.type === 'drain-report' &&
          one.drainSteps.instanceId === instanceId &&
          one.drainSteps.steps.stop.endedMs === stop,
      );
      if (stop === null || isKnown) return null;
      const took = seconds(stop - event.drainSteps.detectedMs);
      return `${slot(instanceId)} drained ${had('notice', instanceId) ? `${took} after the notice` : `in ${took}`}`;
    }
    case 'ending':
      return had('notice', event.instanceId) && !had('died', event.instanceId)
        ? `${slot(event.instanceId)} is being terminated by EC2`
        : null;
    case 'ended':
      return had('died', event.instanceId) ? null : `${slot(event.instanceId)} has terminated`;
    case 'operator':
      return `${slot(event.instanceId)} ${BY_OPERATOR[event.did]} by an operator`;
    case 'act':
      return `>> ${event.text}`;
    case 'denied':
      return `denied: ${denialText(event.denial)}`;
    case 'agent-dead':
    case 'workload-exit':
    case 'change':
    case 'shortage':
    case 'running':
    case 'call':
      return null;
  }
}
