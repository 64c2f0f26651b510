/**
 * Rehearses a service that has no nodes outside its schedule as in its scheduled hours, whatever time it is.
 * The minimum stays 0, so that `synkti scale 0` can play the night. Pure.
 */
import { countText } from '@synkti/core/text/format';
import { members, withSpec } from './change.ts';
import { type ClusterSketch, listOf } from './places.ts';

interface Rehearsed {
  readonly template: unknown;
  readonly cluster: ClusterSketch;
  readonly warnings: readonly string[];
}

export function inScheduledHours<T extends Rehearsed>(found: T): T {
  const { cluster } = found;
  let min = 0;
  const template = withSpec(found.template, cluster.cluster, (spec) => {
    const scaling = members(spec.scaling);
    const hasQueue =
      scaling.sqs !== undefined || listOf(scaling.targets).some((one) => members(one).metric === 'tasks');
    const planned = listOf(scaling.schedule)
      .map((one) => Number(members(one).min))
      .filter((nodes) => nodes > 0);
    if (scaling.min === 0 && !hasQueue && planned.length > 0) min = Math.min(...planned);
    return {
      ...spec,
      desired: Math.max(cluster.desired, min),
      scaling: { ...scaling, schedule: [{ min, fromMinute: 0, toMinute: 24 * 60 }] },
    };
  });
  if (min === 0) return found;
  const remark = `The cluster has no nodes outside its schedule. The rehearsal keeps at least ${countText(min, 'node')}, as in its scheduled hours. To play the night, run this beside it: synkti scale 0 --for 1m`;
  return {
    ...found,
    template,
    cluster: { ...cluster, desired: Math.max(cluster.desired, min) },
    warnings: [...found.warnings, remark],
  };
}
