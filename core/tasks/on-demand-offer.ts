/** Explains to users what a cluster offers to the tasks of `--on-demand` and `--on-demand-after`. */
import { catalogOf, scaledTasks } from '../sizes/node-sizes.ts';
import { allowedOnDemandSlots, baseSlots } from '../spec/on-demand.ts';
import type { Spec } from '../spec/spec.ts';
import { offersOnDemand } from './node-types.ts';
import type { TaskSpec } from './queue/task.ts';

interface Restriction {
  /** The end of a sentence about the cluster. */
  readonly cause: string;
  /** The change of its app that lifts the restriction. */
  readonly fix: string;
}

/** Returns all that keeps a cluster from launching an On-Demand node for a task. */
function restrictions(spec: Spec): Restriction[] {
  const found: Restriction[] = [];
  if (scaledTasks(spec) === null) {
    const cause = spec.scaling === undefined ? 'has a fixed size' : 'does not scale with its tasks';
    found.push({ cause, fix: 'scale it with Scaling.queue' });
  } else if (catalogOf(spec) === null) {
    const fix = 'list only well-known types such as m6i.large in capacity.instanceTypes';
    found.push({ cause: 'has instance types whose sizes Synkti does not know', fix });
  }
  if (allowedOnDemandSlots(spec) !== Number.POSITIVE_INFINITY) {
    found.push({ cause: 'has capacity.onDemandFallback: false', fix: 'remove onDemandFallback' });
  }
  return found;
}

const causesText = (spec: Spec): string =>
  restrictions(spec)
    .map(({ cause }) => cause)
    .join(' and ');

/** Only `run` reads that file, and only `run` accepts that value. */
const STAY_ON_SPOT = 'leave out the option. If synkti.toml sets it for "run", add --on-demand none to that command';

/**
 * Explains why the cluster can never give the task an On-Demand node, as the end of a sentence. Returns null if it can.
 * @param toSpot how the user's command can run the task on Spot
 */
export function whyNoOnDemand({ onDemandAfter }: TaskSpec, spec: Spec, toSpot = STAY_ON_SPOT): string | null {
  if (onDemandAfter === undefined || offersOnDemand(spec)) return null;
  const fixes = restrictions(spec).map(({ fix }) => fix);
  return `asks for On-Demand nodes, but "${spec.cluster}" launches none for a task, because it ${causesText(spec)}. Set capacity.onDemandBase to 1 or more, or ${fixes.join(' and ')}. Then deploy the cluster. To run on Spot instead, ${toSpot}.`;
}

/** Returns the number of nodes in the On-Demand base if such tasks can get no others, and the cluster has Spot nodes too. */
export function limitingBase(spec: Spec): { readonly nodes: number; readonly cause: string } | null {
  const nodes = baseSlots(spec);
  const usesSpot = spec.launch.onDemandAfter !== 0 && nodes < (spec.scaling?.max ?? spec.desired);
  const cause = causesText(spec);
  return usesSpot && nodes > 0 && cause !== '' ? { nodes, cause } : null;
}
