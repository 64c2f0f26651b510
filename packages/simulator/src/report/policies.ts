/** What each policy of the simulator does, and how a cluster selects it. */
import type { SimulateOptions } from '../campaign/options.ts';

type Options = Pick<
  SimulateOptions,
  'workload' | 'base' | 'onDemandAfter' | 'extraReplicas' | 'utilization' | 'replicaRate'
> & { readonly maxZoneSpotPercent?: number };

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
  const base = guide(`${o.base} On-Demand, the rest Spot`, `capacity.onDemandBase: ${o.base}`);
  switch (o.workload) {
    case 'tasks': {
      const [, name = '', placement = 'optimal'] = /^(.*?)(?:-(naive|least|optimal))?$/s.exec(policy) ?? [];
      if (name === 'ondemand') return ON_DEMAND;
      const found = named(name, {
        greedy: guide('Only Spot', 'the default while Spot has capacity; always with capacity.onDemandFallback: false'),
        'ondemand-fallback': guide(
          `On-Demand for a task after ${o.onDemandAfter} interruptions`,
          `synkti run --on-demand-after ${o.onDemandAfter}`,
        ),
        base,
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
        'uniform-progress': guide('Keeps a constant rate of progress', 'the default for a task with a deadline'),
        'uniform-progress-stay': guide('Like uniform-progress, but it leaves On-Demand only for available Spot'),
        adaptive: guide('Learns how long Spot capacity lasts', '"policy": "adaptive" in the deadline of a task'),
        omniscient: guide('Knows the future, so it is the lower bound of the cost'),
      });
    case 'service':
      return named(policy, {
        ondemand: ON_DEMAND,
        single: guide(
          'Only Spot, in one Availability Zone',
          'subnets in one Availability Zone, and capacity.onDemandFallback: false',
        ),
        even: guide('Only Spot, in all Availability Zones', 'capacity.onDemandFallback: false'),
        base,
        spread: guide(
          `${o.extraReplicas} extra Spot replicas, and On-Demand while some are missing`,
          `approximately, capacity.desired raised by ${o.extraReplicas}`,
        ),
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
  /** Says which row it is, and how a real cluster differs from it. */
  readonly text: string;
}

/** Returns null if the simulation has no such row. @param hasTraces only recorded markets can run out of Spot capacity */
export function ownRowOf(policies: readonly string[], o: Options, hasTraces: boolean): OwnRow | null {
  const row = (pattern: RegExp, difference = ''): OwnRow | null => {
    const policy = policies.find((name) => pattern.test(name));
    if (policy === undefined) return null;
    const same = policy.startsWith('synkti') ? `The row ${policy} is Synkti.` : `Synkti uses ${policy}.`;
    return { policy, text: difference === '' ? same : `Synkti is closest to ${policy}, but ${difference}.` };
  };
  const fallsBack = 'it launches On-Demand nodes when Spot has no capacity';
  switch (o.workload) {
    case 'tasks':
      return (
        (o.base === 0 ? row(/^base(-optimal)?$/) : null) ??
        row(/^greedy(-optimal)?$/, hasTraces ? `${fallsBack}, like base-optimal with --base 0` : '')
      );
    case 'job':
      return row(/^uniform-progress$/);
    case 'service':
      return row(/^synkti$/) ?? row(/^even$/, fallsBack);
    case 'scaling':
      return row(/^synkti(-\d+)?$/);
  }
}

/** The policy to add if {@link ownRowOf} finds none. */
export const OWN_POLICY = {
  tasks: 'greedy-optimal',
  job: 'uniform-progress',
  service: 'synkti',
  scaling: 'synkti',
} as const;
