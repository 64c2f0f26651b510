import type { Trace } from './scenario/trace.ts';
import { regionOf } from './scenario/trace.ts';

export interface PoolSettings {
  readonly instanceType: string;
  readonly zone: string;
  /** US dollars per hour. */
  readonly spotPrice: number;
  readonly onDemandPrice: number;
}

/** The cluster that a rehearsal deploys, and its stack. */
export const CLUSTER = 'rehearsal';
export const STACK = 'SynktiRehearsal';
/** Each stack has a subnet in each of these zones. */
export const ALL_ZONES = [...'abcdef'].map((letter) => `us-east-1${letter}`);

/** The letter of the zone is a hex digit. */
export const subnetOf = (zone: string): string => `subnet-0000000000000000${zone.slice(-1)}`;

/** Where the nodes of a rehearsal run. */
export interface Location {
  readonly region: string;
  readonly zones: readonly string[];
  readonly pools: readonly PoolSettings[];
}

/** Realistic prices: on-demand of us-east-1, and a typical spot price. */
export const TYPES = [
  { instanceType: 'm7g.large', spotPrice: 0.0345, onDemandPrice: 0.0816 },
  { instanceType: 'm6g.large', spotPrice: 0.0351, onDemandPrice: 0.077 },
];

/** Instance types in recorded traces, by their names there. */
const TRACED: Readonly<Record<string, (typeof TYPES)[number]>> = {
  v100_1: { instanceType: 'p3.2xlarge', spotPrice: 0.918, onDemandPrice: 3.06 },
  v100_8: { instanceType: 'p3.16xlarge', spotPrice: 7.344, onDemandPrice: 24.48 },
  k80_1: { instanceType: 'p2.xlarge', spotPrice: 0.27, onDemandPrice: 0.9 },
  k80_8: { instanceType: 'p2.8xlarge', spotPrice: 2.16, onDemandPrice: 7.2 },
};

/** Other zones cost a little more than traced ones, so that nodes return to a traced zone when it has capacity. */
const CALM_SURCHARGE = 1.02;

export function locationOf(traces: readonly Trace[]): Location {
  const first = traces[0];
  if (first === undefined) {
    const zones = ALL_ZONES.slice(0, 3);
    return { region: 'us-east-1', zones, pools: zones.flatMap((zone) => TYPES.map((type) => ({ ...type, zone }))) };
  }
  const region = regionOf(first.zone);
  const traced = traces.map((trace) => trace.zone);
  const calm = [...'abcdef'].map((letter) => `${region}${letter}`).filter((zone) => !traced.includes(zone));
  // Use at least three zones, and always one without a trace, so that capacity remains.
  const zones = [...traced, ...calm.slice(0, Math.max(1, 3 - traced.length))];
  const type = TRACED[first.machine] ?? TYPES[0];
  if (type === undefined) throw new Error('no instance type');
  return {
    region,
    zones,
    pools: zones.map((zone) => {
      const factor = traced.includes(zone) ? 1 : CALM_SURCHARGE;
      return { ...type, zone, spotPrice: Math.round(type.spotPrice * factor * 1e4) / 1e4 };
    }),
  };
}
