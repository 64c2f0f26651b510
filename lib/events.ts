/** Rules for the events that the fallback functions publish. docs/events.md describes the events. */
import { aws_events as events } from 'aws-cdk-lib';
import type { ISynktiCluster } from './cluster-props.ts';

export const EVENT_SOURCE = 'synkti';

/** Same names as in core/fallback/cluster-events.ts. */
export const EVENT_NAMES: readonly string[] = [
  'NodeInterrupted',
  'NodeReplaced',
  'SlotEmpty',
  'OperatorActionRequired',
  'TaskCompleted',
  'TaskFailed',
  'WorkloadRestarted',
  'TaskCheckpointMissed',
  'TaskIdle',
  'DeploymentStarted',
  'DeploymentCompleted',
  'DeploymentFailed',
];

/** @throws Error if the cluster has no such event */
export function clusterRule(cluster: ISynktiCluster, name: string, options: events.OnEventOptions = {}): events.Rule {
  if (!EVENT_NAMES.includes(name)) {
    throw new Error(`${cluster.node.path} has no event "${name}". Use one of these names: ${EVENT_NAMES.join(', ')}.`);
  }
  const { target, eventPattern, crossStackScope, ...props } = options;
  const rule = new events.Rule(crossStackScope ?? cluster, `On${name}`, {
    description: `${name} of the Synkti cluster ${cluster.clusterName}`,
    ...props,
    eventPattern: { source: [EVENT_SOURCE], detailType: [name], detail: { cluster: [cluster.clusterName] } },
    ...(target === undefined ? {} : { targets: [target] }),
  });
  rule.addEventPattern(eventPattern);
  return rule;
}
