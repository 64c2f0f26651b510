/**
 * The measured load, for readers without access to the agents. The deciding node writes the mean of all nodes into a tag
 * of its instance, such as `cpu=45 requests=80.5`. It writes only if the load has changed, because this is an AWS call.
 */
import type { NodeView } from '../cloud/calls.ts';
import { loadFromTag } from '../cloud/tags.ts';
import { isLiveNode } from '../slots/nodes.ts';
import type { MeasuredLoad, ScalingTarget } from '../spec/spec.ts';
import { isQueue, knownLoads, type ScalerView, totalOf } from './scaler.ts';

/** The share of a new measurement in the mean, because single measurements vary. */
const NEW_SHARE = 0.1;
/** The tag stays while the load has changed by at most this share of the target. */
const SIMILAR = 0.05;
/** A change by more than this share of the target is written sooner. */
const LARGE = 0.25;

/** The mean load of the nodes, after a new measurement. */
export function meanLoad(
  before: readonly MeasuredLoad[],
  { scaling, desired, loads }: Pick<ScalerView, 'scaling' | 'desired' | 'loads'>,
): readonly MeasuredLoad[] {
  return scaling.targets.flatMap((target, i) => {
    const { metric } = target;
    const known = knownLoads(loads, i);
    if (known.length === 0) return [];
    const latest = totalOf(target, known) / (isQueue(metric) ? Math.max(1, desired) : known.length);
    const last = before.find((one) => one.metric === metric)?.perNode ?? latest;
    return { metric, perNode: last + NEW_SHARE * (latest - last) };
  });
}

/** True if the load differs from the tag by more than a share of its target. */
function differs(
  written: string,
  means: readonly MeasuredLoad[],
  targets: readonly ScalingTarget[],
  share: number,
): boolean {
  const old = loadFromTag(written);
  const isSimilar = means.every(({ metric, perNode }) => {
    const last = old.find((one) => one.metric === metric)?.perNode ?? Number.POSITIVE_INFINITY;
    const target = targets.find((one) => one.metric === metric)?.perNode ?? 0;
    return Math.abs(last - perNode) <= share * target;
  });
  return !isSimilar || old.length !== means.length;
}

export const isLargeChange = (
  written: string,
  means: readonly MeasuredLoad[],
  targets: readonly ScalingTarget[],
): boolean => differs(written, means, targets, LARGE);

/** The new text of the tag. It stays the same while the load is similar. */
export function loadTag(written: string, means: readonly MeasuredLoad[], targets: readonly ScalingTarget[]): string {
  if (!differs(written, means, targets, SIMILAR)) return written;
  return means.map(({ metric, perNode }) => `${metric}=${Number(perNode.toPrecision(3))}`).join(' ');
}

/** The load that the deciding node reported last; empty: unknown. */
export function measuredLoad(nodes: readonly NodeView[]): readonly MeasuredLoad[] {
  const slotOf = ({ slotLaunch }: NodeView): number => slotLaunch?.slot ?? Number.POSITIVE_INFINITY;
  const reports = nodes.filter((node) => isLiveNode(node) && node.phase === 'serving' && (node.load ?? []).length > 0);
  return reports.sort((a, b) => slotOf(a) - slotOf(b))[0]?.load ?? [];
}

/** The load in percent of its target. With several targets, the highest. Null: unknown. */
export function loadPercent(load: readonly MeasuredLoad[], targets: readonly ScalingTarget[]): number | null {
  const shares = load.flatMap(({ metric, perNode }) => {
    const target = targets.find((one) => one.metric === metric);
    return target === undefined ? [] : (100 * perNode) / target.perNode;
  });
  return shares.length === 0 ? null : Math.max(...shares);
}
