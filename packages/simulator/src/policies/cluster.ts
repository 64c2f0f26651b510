/** A cluster with the default options, for the rows that stand for Synkti. */
import type { NodeView } from '@synkti/core/cloud/calls';
import { planVoluntaryReplacement } from '@synkti/core/launches/voluntary';
import { Field } from '@synkti/core/spec/field';
import { DEFAULT_POLICY } from '@synkti/core/spec/policy';
import type { Spec } from '@synkti/core/spec/spec';
import { readWorkload } from '@synkti/core/spec/workloads';
import { wallMs } from '@synkti/core/time';
import type { SimNode } from '../market/capacity.ts';
import type { Market } from '../market/market.ts';

/** The defaults of `capacity.spotAttempts` and of a service's `deployment.maxSurgePercent`. */
export const SPOT_ATTEMPTS = 3;
const SURGE_PERCENT = 25;
/** The time between two voluntary replacements. */
export const TURN_MS = DEFAULT_POLICY.reconcileMs;

const WORKLOADS = {
  service: { name: 'service', kind: 'process', command: ['service'], port: 80 },
  tasks: { name: 'tasks', kind: 'tasks' },
} as const;

export const defaultSpec = ({ pools }: Market, kind: keyof typeof WORKLOADS, desired: number): Spec => ({
  format: 1,
  version: 1,
  cluster: 'simulated',
  clusterUid: 'simulated',
  bucket: '',
  desired,
  launch: {
    templateId: '',
    templateVersion: 1,
    pools: pools.map(({ zone }, pool) => ({ instanceType: `type-${pool}`, zone, subnetId: '' })),
    onDemandAfter: SPOT_ATTEMPTS,
  },
  workloads: [readWorkload(new Field('workload', WORKLOADS[kind]))],
  ...(kind === 'service' && { deployment: { maxSurgePercent: SURGE_PERCENT } }),
  policy: DEFAULT_POLICY,
  gossip: { preset: 'lan', port: 1, secretId: '' },
});

type Node = Pick<SimNode, 'pool' | 'lane' | 'runFromMs' | 'readyMs'>;

/** Returns the On-Demand nodes that try to return to Spot in this turn. The fleets that call this have no slots of their own. */
export function nodesToReturn<T extends Node>(spec: Spec, nodes: readonly T[], nowMs: number): T[] {
  const views = nodes.map(
    ({ pool, lane, runFromMs }, slot): NodeView => ({
      instanceId: `${slot}`,
      slotLaunch: { slot, generation: 1, attempt: 0 },
      state: 'running',
      endReason: null,
      phase: 'serving',
      statusOk: true,
      privateIp: null,
      zone: spec.launch.pools[pool]?.zone ?? '',
      instanceType: spec.launch.pools[pool]?.instanceType ?? '',
      lifecycle: lane === -1 ? 'on-demand' : 'spot',
      launchTimeMs: runFromMs,
    }),
  );
  const cluster = { spec: { ...spec, desired: nodes.length }, nodes: views, release: null };
  const allServe = nodes.every(({ readyMs }) => readyMs <= nowMs);
  const { actions } = planVoluntaryReplacement(
    { ...cluster, wallMs: wallMs(nowMs), specChangedMs: wallMs(0) },
    allServe,
  );
  return actions.flatMap(({ kind, slotLaunch }) => (kind === 'return' ? (nodes[slotLaunch.slot] ?? []) : []));
}
