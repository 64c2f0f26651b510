import { catalogOf } from '../sizes/node-sizes.ts';
import type { MeasuredLoad, ScalingMetric, SizeChange, SizeReason, Spec } from '../spec/spec.ts';
import { countText, elapsedText, timeText } from '../text/format.ts';
import { isMetric } from './size.ts';

export const LOAD_UNITS: Readonly<Record<ScalingMetric, string>> = {
  requests: ' requests per second',
  concurrency: ' requests in flight',
  cpu: '% CPU utilization',
  gpu: '% GPU utilization',
  tasks: ' open tasks',
  sqs: ' messages in the queue',
};

const SINGULAR_UNITS: typeof LOAD_UNITS = {
  ...LOAD_UNITS,
  requests: ' request per second',
  concurrency: ' request in flight',
  tasks: ' open task',
  sqs: ' message in the queue',
};

function amount(value: number, metric: ScalingMetric): string {
  const rounded = Number(value.toFixed(1));
  return `${rounded}${(rounded === 1 ? SINGULAR_UNITS : LOAD_UNITS)[metric]}`;
}

/** The size, the targets, the measured load, and the last change, as sentences. Empty: the number of slots is fixed. */
export function scalingText(spec: Spec, load: readonly MeasuredLoad[], nowMs: number): string {
  const { scaling, sizeChange, desired } = spec;
  if (scaling === undefined) return '';
  const texts = (loads: readonly MeasuredLoad[]): string =>
    loads.map(({ metric, perNode }) => amount(perNode, metric)).join(', ') || 'unknown';
  const { min, max, targets, pin } = scaling;
  const manualSize =
    pin === undefined || pin.untilMs <= nowMs ? '' : ` Set to ${pin.desired} for ${elapsedText(pin.untilMs - nowMs)}.`;
  const last = lastChange(spec);
  const change =
    last === null || sizeChange === undefined
      ? ''
      : ` Last change: from ${last.from} to ${countText(desired, 'slot')} ${elapsedText(nowMs - sizeChange.atMs)} ago, ${last.reason}.`;
  // The sizer then follows what the tasks need, and neither a target nor a mean per node says anything about that.
  const isSized = catalogOf(spec)?.isMixed === true && targets.length === 1;
  const rule = isSized
    ? 'Nodes are sized for what the tasks need.'
    : `Target per node: ${texts(targets)}. Measured: ${texts(load)}.`;
  return `Scales from ${min} to ${countText(max, 'slot')}: ${desired} desired. ${rule}${manualSize}${change}`;
}

/** The last change of the number of slots, for logs; null: there was none. */
export function lastChange({ sizeChange, desired }: Spec) {
  if (sizeChange === undefined || sizeChange.from === desired) return null;
  const { atMs, from } = sizeChange;
  return { at: `${timeText(atMs)} UTC`, from, to: desired, reason: reasonText(sizeChange) };
}

/** For example "for 61 requests in flight". */
export function reasonText({ cause, load, headroom, from }: SizeReason & Pick<SizeChange, 'from'>): string {
  const more = headroom === 0 ? '' : ` and ${headroom} more after interruptions`;
  if (!isMetric(cause))
    return (
      {
        limits: 'because of the limits',
        schedule: 'on schedule',
        pin: 'set by a user',
        deployment: 'to try a new version',
      }[cause] ?? `because of ${cause}`
    );
  const isMean = cause === 'cpu' || cause === 'gpu';
  return `for ${amount((load ?? 0) / (isMean ? Math.max(1, from) : 1), cause)}${more}`;
}
