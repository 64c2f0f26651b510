/**
 * Reads the state of a cluster from AWS: its spec, its size, its nodes, and its load balancer targets. The functions
 * cache none of this between invocations.
 */
import type { CloudError, CloudResult, NodeView } from '../cloud/calls.ts';
import type { RegisteredTarget } from '../cloud/fallback-calls.ts';
import { type RetryOptions, withRetries } from '../cloud/retry.ts';
import { call, callAll, type Script } from '../cloud/script.ts';
import { type Failure, failure, success } from '../result.ts';
import { type SizeRecord, sizedSpec } from '../scaling/size.ts';
import { readSize } from '../scaling/stored-size.ts';
import { findNodes, isHolder } from '../slots/nodes.ts';
import { parseSpec } from '../spec/parse.ts';
import { countedSpec, type Spec, slotsOf } from '../spec/spec.ts';
import { wallMs } from '../time.ts';
import type { ClusterSnapshot } from './action.ts';

/** Tells a function where to find its cluster. */
export interface ClusterLocation {
  readonly name: string;
  /** The name of the SSM parameter that contains the spec. */
  readonly parameter: string;
}

/** Reads the spec and the nodes. If the cluster scales automatically, the returned spec has its current size. */
export function* readCluster(cluster: ClusterLocation): Script<CloudResult<ClusterSnapshot>> {
  const parameter = yield* call({ op: 'readSpecParameter', parameter: cluster.parameter });
  if (!parameter.ok) return parameter;
  const { text, version, changedMs } = parameter.value;
  const parsed = parseSpec(countedSpec(text, version, changedMs));
  if (!parsed.ok) return unreadableSpec(parsed.error);
  const deployed = parsed.value;
  if (deployed.cluster !== cluster.name) {
    return unreadableSpec(`${cluster.parameter} contains the spec of ${deployed.cluster}.`);
  }
  const listing = yield* call(findNodes(deployed));
  if (!listing.ok) return listing;
  // The size comes second. With an older one, a node that has just left for a scale-in would get a replacement.
  const size = yield* readSize(deployed);
  if (!size.ok) return size;
  const nodes = listing.value;
  return success({
    spec: sizedSpec(deployed, size.value.record ?? inferSize(deployed, nodes)),
    specChangedMs: wallMs(Math.max(changedMs, size.value.changedMs)),
    nodes,
  });
}

export const readClusterWithRetries = (
  cluster: ClusterLocation,
  options: RetryOptions,
): Script<CloudResult<ClusterSnapshot>> => withRetries(() => readCluster(cluster), options);

const unreadableSpec = (message: string): Failure<CloudError> =>
  failure({ kind: 'configuration', code: 'UnreadableSpec', message });

/**
 * Infers a cluster's size from its nodes when the size record is lost, until an agent writes it again. If the
 * reconciler used the spec's initial size instead, it would terminate nodes that the agents are keeping.
 *
 * Returns null if the initial size covers all nodes.
 */
function inferSize(spec: Spec, nodes: readonly NodeView[]): Pick<SizeRecord, 'desired' | 'removedSlots'> | null {
  if (spec.scaling === undefined) return null;
  const { max } = spec.scaling;
  const occupied = new Set(nodes.filter(isHolder).flatMap(({ slotLaunch }) => slotLaunch?.slot ?? []));
  // A cluster grows into its lowest free slots, so a slot beyond the maximum cannot be legitimate.
  const slots = [...occupied].filter((slot) => slot < max);
  const initialSlots = slotsOf(sizedSpec(spec, null));
  if (slots.every((slot) => initialSlots.has(slot))) return null;
  const lowerSlots = Array.from({ length: Math.max(...slots) }, (_, slot) => slot);
  return { desired: slots.length, removedSlots: lowerSlots.filter((slot) => !occupied.has(slot)) };
}

/** Returns the target groups of all workloads, each with the port that nodes register. */
export function targetGroups(spec: Spec): readonly { readonly targetGroupArn: string; readonly port: number }[] {
  return spec.workloads.flatMap(({ port, targetGroupArns }) =>
    targetGroupArns.map((targetGroupArn) => ({ targetGroupArn, port: port ?? 0 })),
  );
}

/** Returns the targets in all of the cluster's target groups, or null if any group cannot be read. */
export function* readTargets(spec: Spec): Script<readonly RegisteredTarget[] | null> {
  const arns = [...new Set(targetGroups(spec).map(({ targetGroupArn }) => targetGroupArn))];
  const responses = yield* callAll(arns.map((targetGroupArn) => ({ op: 'findTargets', targetGroupArn }) as const));
  const lists = responses.map(({ outcome }) => (outcome.ok ? outcome.value : null));
  return lists.every((list) => list !== null) ? lists.flat() : null;
}
