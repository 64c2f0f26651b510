/** What each policy of the simulator does, and how a cluster selects it. */
import type { SimulateOptions } from '../campaign/options.ts';

type Options = Pick<
  SimulateOptions,
  'workload' | 'base' | 'onDemandAfter' | 'extraReplicas' | 'utilization' | 'replicaRate'
> & { readonly maxZoneSpotPercent?: number; readonly traces: readonly unknown[] };

export interface PolicyGuide {
  readonly does: string;
  /** The options of the construct or of a task that select the policy. Null if Synkti does not offer it. */
  readonly option: string | null;
}

const guide = (does: string, option: string | null = null): PolicyGuide => ({ does, option });

const ON_DEMAND = guide('Only On-Demand Instances', 'capacity.onDemandBase equal to capacity.desired');

const PLACEMENTS: Readonly<Record<string, string>> = {
  naive: 'on any node with room',
  least: 'on the least loaded node',
  optimal: 'where they are cheapest to restore',
};

/** Returns null for a policy of the user. */
export function guideOf(policy: string, o: Options): PolicyGuide | null {
  switch (o.workload) {
    case 'tasks': {
      const [, name = '', placement = 'optimal'] = /^(.*?)(?:-(naive|least|optimal))?$/s.exec(policy) ?? [];
      if (name === 'ondemand') return ON_DEMAND;
      // Only a recorded market runs out of Spot capacity. A cluster then falls back and returns, which these two rows do not.
      const ifPlentiful = (option: string): string | null => (o.traces.length === 0 ? option : null);
      const found = named(name, {
        greedy: guide('Only Spot', 'capacity.onDemandFallback: false'),
        'ondemand-fallback': guide(
          `Only Spot, but On-Demand for a task after ${o.onDemandAfter} interruptions`,
          ifPlentiful(`synkti run --on-demand-after ${o.onDemandAfter}`),
        ),
        base: guide(
          `${o.base} On-Demand, then Spot, and else On-Demand for good`,
          ifPlentiful(`capacity.onDemandBase: ${o.base}`),
        ),
        synkti: guide('Spot, and On-Demand until Spot has capacity again', 'the defaults'),
      });
      const option = placement === 'optimal' ? found?.option : null;
      return found && guide(`${found.does}; tasks continue ${PLACEMENTS[placement]}`, option);
    }
    case 'job':
      return named(policy, {
        ondemand: ON_DEMAND,
        greedy: guide('Spot until only On-Demand can meet the deadline'),
        'greedy-return': guide('Like greedy, but it can return to Spot'),
        'time-sliced': guide('Completes a share of the work in each period'),
        'uniform-progress': guide('Keeps a constant rate of progress, and waits for Spot while it is ahead'),
        'uniform-progress-stay': guide('Like uniform-progress, but it leaves On-Demand only for available Spot'),
        adaptive: guide('Learns how long Spot capacity lasts, and can wait for it'),
        synkti: guide('Like uniform-progress, but it never waits for Spot', 'the defaults, and a deadline'),
        omniscient: guide('Knows the future, so it is the lower bound of the cost'),
      });
    case 'service':
      return named(policy, {
        ondemand: ON_DEMAND,
        single: guide(
          'Only Spot, in one Availability Zone',
          'subnets in one Availability Zone, and capacity.onDemandFallback: false',
        ),
        even: guide('Only Spot, with a fixed share in each Availability Zone'),
        base: guide(`${o.base} On-Demand, and the rest like even`),
        spread: guide(`${o.extraReplicas} extra Spot replicas, and On-Demand while some are missing`),
        synkti: guide('Spot in balanced zones, but never all in one, and else On-Demand', 'the defaults'),
        'synkti-capped': guide(
          `Like synkti, with at most ${o.maxZoneSpotPercent}% of the replicas on Spot in one zone`,
          `capacity.maxZoneSpotPercent: ${o.maxZoneSpotPercent}`,
        ),
        'synkti-overprovision': guide(
          `The same, with up to ${o.extraReplicas} more replicas for an hour after an interruption`,
          `scaling, and capacity.overprovision: ${o.extraReplicas}`,
        ),
        'synkti-spare': guide(
          `Like synkti, with ${o.extraReplicas} more replicas at all times`,
          `capacity.desired raised by ${o.extraReplicas}`,
        ),
        'synkti-unbalanced': guide('Like synkti, but in the cheapest pools', 'capacity.balanceZones: false'),
      });
    case 'scaling': {
      const [, name = '', percent] = /^(.*?)(?:-(\d+))?$/s.exec(policy) ?? [];
      const target = Number(
        (o.replicaRate * (percent === undefined ? o.utilization : Number(percent) / 100)).toPrecision(4),
      );
      return named(name, {
        synkti: guide("Synkti's auto scaling", `Scaling.requestsPerNode(${target})`),
        'auto-scaling': guide('A model of target tracking in EC2 Auto Scaling'),
        fixed: guide('Always enough nodes for the peak', 'capacity.desired, without scaling'),
      });
    }
  }
}

const named = (name: string, guides: Readonly<Record<string, PolicyGuide>>): PolicyGuide | null =>
  Object.hasOwn(guides, name) ? (guides[name] ?? null) : null;

/** The row that stands for a cluster with the default options. */
export interface OwnRow {
  readonly policy: string;
  /** Says which row it is. */
  readonly text: string;
}

/** Returns null if the simulation has no such row. */
export function ownRowOf(policies: readonly string[], o: Options): OwnRow | null {
  const policy = policies.find((name) => /^synkti(-optimal)?$/.test(name));
  if (policy !== undefined) return { policy, text: `The row ${policy} is Synkti with its defaults.` };
  const scaled = policies.find((name) => o.workload === 'scaling' && /^synkti-\d+$/.test(name));
  if (scaled !== undefined) return { policy: scaled, text: `The row ${scaled} is Synkti.` };
  const greedy = policies.find((name) => o.workload === 'tasks' && /^greedy(-optimal)?$/.test(name));
  if (greedy === undefined || o.traces.length > 0) return null;
  return { policy: greedy, text: `This market never runs out of Spot capacity, so Synkti behaves like ${greedy}.` };
}
