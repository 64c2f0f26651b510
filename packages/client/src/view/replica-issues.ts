/** Finds issues of workloads with a fixed number of replicas. */

import type { HealthState } from '@synkti/aws/describe';
import { neededAfterLoss, poolName } from '@synkti/core/safety/check';
import { countText } from '@synkti/core/text/format';
import { type Answers, isHealthyIn } from './answers.ts';
import { type Issue, issueOf, type NodeRow, type Observed } from './view.ts';

const rowOf = ({ row }: ReplicaHolder): NodeRow => row;

interface ReplicaWorkload {
  readonly name: string;
  readonly replicas: number;
  readonly holders: readonly ReplicaHolder[];
}

export function findReplicaIssues(view: Observed, answers: Pick<Answers, 'groups'>): Issue[] {
  const live = view.nodes.filter(({ condition }) => condition !== 'ending');
  return view.spec.workloads.flatMap((workload) => {
    if (workload.kind === 'tasks' || workload.replicas === undefined) return [];
    const { name, replicas } = workload;
    const holders = replicaHolders(workload.targetGroupArns, live, answers);
    if (holders === null) return noRoom(view, name, replicas);
    const replicated = { name, replicas, holders };
    const few = tooFewReplicas(replicated, view);
    return [...(few === null ? [] : [few]), ...poolLoss(replicated, view)];
  });
}

/** For workloads without health data. A node runs at most one replica of a workload. */
function noRoom({ nodes }: Observed, name: string, replicas: number): Issue[] {
  const serving = nodes.filter(({ condition }) => condition === 'serving').length;
  if (serving >= replicas) return [];
  const text = `${name} needs ${countText(replicas, 'replica')} on different nodes, but only ${countText(serving, 'node')} ${serving === 1 ? 'serves' : 'serve'}.`;
  return [issueOf('few-replicas', text)];
}

/**
 * Fewer healthy replicas than the spec requires. If the missing ones already start and others serve, this is not
 * severe.
 */
function tooFewReplicas({ name, replicas, holders }: ReplicaWorkload, { spec }: Observed): Issue | null {
  const healthy = holders.filter((holder) => holder.healthy);
  if (healthy.length >= replicas) return null;
  const abnormal = holders.filter((holder) => !holder.healthy);
  const starting = abnormal.filter((holder) => holder.starting);
  const onTheWay = healthy.length > 0 && healthy.length + starting.length >= replicas;
  const shown = abnormal.slice(0, MAX_SHOWN).map(({ row, reason }) => `${row.node.instanceId}: ${reason}`);
  const more = abnormal.length > MAX_SHOWN ? `, and ${abnormal.length - MAX_SHOWN} more` : '';
  const why = [
    ...(starting.length > 0 ? [`${starting.length} starting`] : []),
    ...(shown.length > 0 ? [shown.join('; ') + more] : []),
    ...(replicas > spec.desired
      ? [`a node runs at most one, and the spec has ${countText(spec.desired, 'slot')}`]
      : []),
  ];
  const rest = why.length === 0 ? '' : ` (${why.join('; ')})`;
  const text = `${name} has ${healthy.length} of ${countText(replicas, 'replica')} healthy${rest}.`;
  const issue = issueOf('few-replicas', text, abnormal.map(rowOf));
  return onTheWay ? { ...issue, level: 'waiting' } : issue;
}

const MAX_SHOWN = 3;

/**
 * Finds the pool whose loss affects the workload most. The agents place the lost replicas on the remaining nodes, one
 * on each. So at least half of the replicas must keep serving, and the remaining nodes must have room for all. If the
 * spec has as many replicas as slots, no loss leaves enough nodes, and only the issue about slots applies.
 */
function poolLoss({ name, replicas, holders }: ReplicaWorkload, { nodes, spec }: Observed): Issue[] {
  const healthy = holders.filter((holder) => holder.healthy);
  // With a single replica, the user accepts an interruption.
  if (replicas < 2 || healthy.length === 0) return [];
  const serving = nodes.filter(({ condition }) => condition === 'serving');
  const pools = new Set(serving.filter(({ node }) => node.lifecycle === 'spot').map(({ node }) => poolName(node)));
  const losses = [...pools].map((pool) => {
    const survives = ({ node }: { readonly node: ReplicaHolder['row']['node'] }): boolean =>
      node.lifecycle !== 'spot' || poolName(node) !== pool;
    const lost = healthy.filter(({ row }) => !survives(row));
    return { pool, lost, left: healthy.length - lost.length, room: serving.filter(survives).length };
  });
  const must = neededAfterLoss(replicas);
  const bad = losses
    .filter(({ lost, left, room }) => lost.length > 0 && (left < must || (room < replicas && replicas < spec.desired)))
    .sort((a, b) => a.left - b.left || a.room - b.room || (a.pool < b.pool ? -1 : 1));
  const [worst] = bad;
  if (worst === undefined) return [];
  const { pool, lost, left, room } = worst;
  const what = `If EC2 interrupts the spot nodes in ${pool}, only ${left} of ${replicas} replicas of ${name} stay healthy`;
  const then =
    room < replicas && replicas < spec.desired
      ? `, and ${countText(room, 'node')} can run replicas until the slots are filled again.`
      : `, and the minimum is ${must}.`;
  return [issueOf('replicas-pool', what + then, lost.map(rowOf))];
}

interface ReplicaHolder {
  readonly row: NodeRow;
  /** Healthy in every group, or the group has no health checks. */
  readonly healthy: boolean;
  /** Unhealthy in no group, and initial in at least one. */
  readonly starting: boolean;
  /** The reason from Elastic Load Balancing. */
  readonly reason: string | null;
}

/** Returns null if the workload has no target group, or if not all of its groups answered. */
export function replicaHolders(
  arns: readonly string[],
  live: readonly NodeRow[],
  { groups }: Pick<Answers, 'groups'>,
): readonly ReplicaHolder[] | null {
  const own = groups.filter(({ arn }) => arns.includes(arn));
  if (own.length === 0 || own.length < new Set(arns).size) return null;
  return live.flatMap((row): ReplicaHolder[] => {
    const targets = own.map((group) => group.targets.find((target) => target.instanceId === row.node.instanceId));
    const states = targets.map((target): HealthState | null => target?.state ?? null);
    // A target that drains in any group is about to leave all groups.
    if (states.includes('draining') || states.every((state) => state === null)) return [];
    const healthy = own.every((group, i) => isHealthyIn(group, targets[i]));
    const bad = targets.find((target) => target !== undefined && target.state !== 'healthy');
    return [
      {
        row,
        healthy,
        starting: !healthy && states.includes('initial') && !states.includes('unhealthy'),
        reason: healthy ? null : (bad?.reason ?? bad?.state ?? 'not registered everywhere'),
      },
    ];
  });
}
