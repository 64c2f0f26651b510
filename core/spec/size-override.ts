/**
 * Tells the size that `synkti scale` has set from that of the app. The command notes the app's size in the spec, as
 * `appSize`. A deployment overwrites the whole spec, so its function then writes a larger size into it again
 * (fallback/kept-size.ts), and the agents wait for that (node/release/spec-watch.ts).
 */
import { countText, timeText } from '../text/format.ts';
import type { Spec } from './spec.ts';

type Size = Pick<Spec, 'desired' | 'scaling' | 'appSize'>;
type AppSize = NonNullable<Spec['appSize']>;

/** The first size of a cluster that scales has no effect later, so only its limits count. */
function appSizeOf({ desired, scaling, appSize }: Size): AppSize {
  if (appSize !== undefined || scaling === undefined) return appSize ?? { desired };
  const { min, max, totalVCpuMax } = scaling;
  return { min, max, ...(totalVCpuMax && { totalVCpuMax }) };
}

const activePin = ({ scaling }: Size, nowMs: number) =>
  scaling?.pin !== undefined && scaling.pin.untilMs > nowMs ? scaling.pin : undefined;

/**
 * Returns what `synkti scale` adds to the spec.
 * @param before the spec before the command, with its current number of slots
 */
export function sizeNote(before: Size, nowMs: number): AppSize {
  const app = appSizeOf(before);
  return before.scaling === undefined || activePin(before, nowMs) ? app : { ...app, pinnedFrom: before.desired };
}

/** Returns the fields that a deployed spec takes over from the one before it, or null if there are none. */
export function keptSize(before: Size, deployed: Size, nowMs: number): Size | null {
  const { appSize } = before;
  if (appSize === undefined || deployed.appSize !== undefined) return null;
  const app = appSizeOf(deployed);
  if ((['desired', 'min', 'max', 'totalVCpuMax'] as const).some((key) => app[key] !== appSize[key])) return null;
  const { desired, scaling } = deployed;
  if (scaling === undefined || before.scaling === undefined) {
    return before.desired > desired ? { desired: before.desired, appSize } : null;
  }
  const min = Math.max(scaling.min, before.scaling.min);
  const max = Math.max(scaling.max, before.scaling.max);
  const pin = activePin(before, nowMs);
  const keepsPin = pin !== undefined && pin.desired > min && pin.desired >= (appSize.pinnedFrom ?? 0);
  if (!keepsPin && min === scaling.min && max === scaling.max) return null;
  return { desired, scaling: { ...scaling, min, max, ...(keepsPin && { pin }) }, appSize };
}

/** Says how the size differs from that of the app. It is empty if it does not. */
export function sizeOverrideText(spec: Size, nowMs: number): string {
  const { desired, scaling, appSize: app } = spec;
  if (app === undefined) return '';
  const change = (what: string, own: number | undefined, ofApp: number | undefined): string[] =>
    own === ofApp || ofApp === undefined ? [] : [`${what} to ${own} instead of the app's ${ofApp}`];
  const pin = activePin(spec, nowMs);
  const changes = [
    ...change('the number of slots', desired, app.desired),
    ...change('the minimum', scaling?.min, app.min),
    ...change('the maximum', scaling?.max, app.max),
    ...(pin === undefined ? [] : [`${countText(pin.desired, 'slot')} until ${timeText(pin.untilMs)} UTC`]),
  ];
  return changes.length === 0 ? '' : `"synkti scale" has set ${changes.join(', and ')}. ${OVERRIDE_RULE}`;
}

export const OVERRIDE_RULE =
  "A deployment keeps a larger size unless the app's size or limits have changed, and never keeps a smaller one.";
