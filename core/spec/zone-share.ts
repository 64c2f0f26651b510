/** How many Spot nodes a zone may hold, by default or with `capacity.maxZoneSpotPercent`. slots/zone-share.ts applies that to launches. */
import { runsOnlyTasks, type Spec } from './spec.ts';

type ShareOption = 'maxZoneSpotPercent' | 'onDemandAfter' | 'onDemandBase' | 'balanceZones';

export type ShareSpec = Pick<Spec, 'desired'> & {
  readonly launch: Partial<Pick<Spec['launch'], ShareOption>> & Pick<Spec['launch'], 'pools'>;
  readonly workloads: readonly { readonly kind: string; readonly port?: number | null }[];
};

/**
 * True if the app has set a share, which also brings the probation. The construct refuses that without a service or without the
 * fallback. In an edited spec, it then has no effect.
 */
export const hasZoneShare = (spec: ShareSpec): boolean =>
  (spec.launch.maxZoneSpotPercent ?? 100) < 100 && (spec.launch.onDemandAfter ?? 0) > 0 && !runsOnlyTasks(spec);

/** lib/validation/zone-share.ts repeats this rule. */
export const spotNodesPerZone = (desired: number, percent: number): number =>
  Math.max(1, Math.floor((desired * percent) / 100));

const countZones = (pools: ShareSpec['launch']['pools'], without: readonly string[]): number =>
  new Set(pools.flatMap(({ zone }) => (without.includes(zone) ? [] : zone))).size;

/** Without the option, one zone does not hold all nodes of a service as Spot nodes. An On-Demand base ensures that by itself. */
const hasDefaultLimit = ({ desired, launch, workloads }: ShareSpec, closedZones: readonly string[]): boolean =>
  launch.maxZoneSpotPercent === undefined &&
  desired > 1 &&
  (launch.onDemandAfter ?? 0) > 0 &&
  !launch.onDemandBase &&
  launch.balanceZones !== false &&
  workloads.some(({ port }) => port != null) &&
  countZones(launch.pools, closedZones) > 1;

/**
 * Returns how many slots may have a Spot node in one zone, or null if all of them may.
 * @param closedZones the zones that are avoided or broken. If only one other remains, the default would cost an On-Demand node
 *   although Spot is plentiful, so it does not apply.
 */
export function zoneSpotLimit(spec: ShareSpec, closedZones: readonly string[] = []): number | null {
  if (!hasZoneShare(spec)) return hasDefaultLimit(spec, closedZones) ? spec.desired - 1 : null;
  const limit = spotNodesPerZone(spec.desired, spec.launch.maxZoneSpotPercent ?? 100);
  return limit < spec.desired ? limit : null;
}

/** Returns how many nodes the zones can hold on Spot together, apart from the zones without capacity. */
export function spotPlaces(spec: ShareSpec, withoutCapacity: readonly string[] = []): number {
  const limit = zoneSpotLimit(spec);
  return limit === null ? Number.POSITIVE_INFINITY : countZones(spec.launch.pools, withoutCapacity) * limit;
}
