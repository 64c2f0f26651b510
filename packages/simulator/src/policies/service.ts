import { sum, sumOf } from '@synkti/core/sum';

/**
 * Policies for a service of N replicas in several zones. They decide the number of spot and on-demand replicas.
 */
export interface ServiceView {
  readonly nowMs: number;
  /** Number of replicas that the service needs. */
  readonly target: number;
  readonly zones: readonly ZoneView[];
  readonly onDemand: { readonly starting: number; readonly ready: number };
  readonly onDemandUsdPerHour: number;
}

export interface ZoneView {
  readonly name: string;
  readonly spotUsdPerHour: number;
  readonly starting: number;
  readonly ready: number;
  /** Since the last call: interrupted replicas, and launches without capacity. */
  readonly lost: number;
  readonly refused: number;
}

export interface ServicePlan {
  /** Desired spot replicas by zone. The simulator launches missing replicas and terminates additional ones. */
  readonly spot: readonly number[];
  readonly onDemand: number;
}

/** A policy can have state. Each service has its own. */
export interface ServicePolicy {
  readonly name: string;
  plan(view: ServiceView): ServicePlan;
}

const held = (zone: ZoneView): number => zone.starting + zone.ready;

export const onDemandService = (): ServicePolicy => ({
  name: 'ondemand',
  plan: (view) => ({ spot: view.zones.map(() => 0), onDemand: view.target }),
});

/** All replicas on spot in one zone, the cheapest at the start, like a single-zone group. */
export function singleZone(): ServicePolicy {
  let zone = -1;
  return {
    name: 'single',
    plan: (view) => {
      if (zone === -1) {
        zone = 0;
        view.zones.forEach((z, i) => {
          if (z.spotUsdPerHour < (view.zones[zone]?.spotUsdPerHour ?? 0)) zone = i;
        });
      }
      return { spot: view.zones.map((_, i) => (i === zone ? view.target : 0)), onDemand: 0 };
    },
  };
}

/** All replicas on spot, with the same number in each zone. */
export const evenSpread = (): ServicePolicy => ({
  name: 'even',
  plan: (view) => {
    const zones = view.zones.length;
    const share = (i: number): number => Math.floor((view.target + zones - 1 - i) / zones);
    return { spot: view.zones.map((_, i) => share(i)), onDemand: 0 };
  },
});

/** A fixed number of on-demand replicas, and the others spread equally over spot pools. */
export const serviceBase = (base: number): ServicePolicy => ({
  name: 'base',
  plan: (view) => {
    const onDemand = Math.min(base, view.target);
    return { ...evenSpread().plan({ ...view, target: view.target - onDemand }), onDemand };
  },
});

/**
 * SpotHedge from "SkyServe: Serving AI Models across Regions and Clouds with Spot Instances" (Mao et al., EuroSys 2025),
 * section 3. It runs `extra` more spot replicas than needed, in zones without recent failures. After a zone loses a replica
 * or has no capacity, the policy avoids it until fewer than two other zones remain. On-demand replicas cover missing ones:
 * min(N, N + extra - ready spot).
 */
export function spotHedge(extra: number): ServicePolicy {
  const aside = new Set<number>();
  return {
    name: 'spread',
    plan: (view) => {
      view.zones.forEach((zone, i) => {
        if (zone.lost > 0 || zone.refused > 0) aside.add(i);
        else if (held(zone) > 0) aside.delete(i);
      });
      if (view.zones.length - aside.size < 2) aside.clear();
      const wanted = view.target + extra;
      const spot = view.zones.map((zone, i) => (aside.has(i) ? zone.ready : held(zone)));
      let total = sum(spot);
      for (; total < wanted; total++) {
        const best = emptiest(view, spot, aside);
        spot[best] = (spot[best] as number) + 1;
      }
      for (; total > wanted; total--) {
        const fullest = spot.indexOf(Math.max(...spot));
        spot[fullest] = (spot[fullest] as number) - 1;
      }
      const ready = sumOf(view.zones, (zone) => zone.ready);
      return { spot, onDemand: Math.max(0, Math.min(view.target, wanted - ready)) };
    },
  };
}

function emptiest(view: ServiceView, spot: readonly number[], aside: ReadonlySet<number>): number {
  let best = -1;
  view.zones.forEach((zone, i) => {
    if (aside.has(i)) return;
    const other = view.zones[best];
    const fewer = (spot[i] as number) - (spot[best] ?? 0);
    if (other === undefined || fewer < 0 || (fewer === 0 && zone.spotUsdPerHour < other.spotUsdPerHour)) best = i;
  });
  return Math.max(0, best);
}
