/** The ID in the progress file of a sweep, which shows whether the stored results belong to a grid. */
import { hash32 } from '@synkti/core/rng';
import { DEFAULTS, type SimulateOptions } from '../campaign/options.ts';
import { type Grid, scenariosOf } from './grid.ts';

/**
 * An ID is a hash of the options of all scenarios, in the order of the release that introduced its form. Never change these
 * lists. Later releases write the first form too, so their sweeps also open after a downgrade.
 */
const FORMS: Readonly<Record<string, string>> = {
  '0.2.0': `seed runs duration tasks minHours maxHours onDemandPrice spotPrice preemptionRate volatility hazardVolatility
    zones types bandwidthGbps gpuMemoryGiB models pendingSeconds bootSeconds modelLoadSeconds idleSeconds noticeSeconds
    fullShare partialShare onDemandAfter base workHours deadlineHours changeoverHours slices replicas extraReplicas
    replicaRate slowSeconds timeoutSeconds utilization rate minNodes maxNodes overprovision workload policies policyFile
    baseline market traces traceCapacity billing model allZones load withTimeline`,
  '0.1.0': `workload policies policyFile baseline seed runs market zones types traces traceCapacity onDemandPrice spotPrice
    preemptionRate volatility hazardVolatility billing duration tasks minHours maxHours model models gpuMemoryGiB
    bandwidthGbps pendingSeconds bootSeconds modelLoadSeconds idleSeconds noticeSeconds fullShare partialShare
    onDemandAfter base workHours deadlineHours changeoverHours slices allZones replicas extraReplicas replicaRate
    utilization slowSeconds timeoutSeconds load rate minNodes maxNodes overprovision withTimeline`,
};

/** Returns each ID that a sweep of this grid can have. New sweeps get the first one. */
export function sweepIds(grid: Grid): string[] {
  const scenarios = scenariosOf(grid);
  return Object.entries(FORMS).map(([form, list]) => {
    const names = list.split(/\s+/) as (keyof SimulateOptions)[];
    const later = (Object.keys(DEFAULTS) as (keyof SimulateOptions)[]).filter((name) => !names.includes(name)).sort();
    const rows = scenarios.map(({ labels, options }) => {
      // An option of a later release counts only if the grid changes it.
      const used = [...names, ...later.filter((name) => options[name] !== DEFAULTS[name])];
      return [labels, Object.fromEntries(used.map((name) => [name, options[name]]))];
    });
    const text = JSON.stringify([form, rows]);
    return [form, ...[text, `again${text}`].map((one) => hash32(one).toString(16).padStart(8, '0'))].join('-');
  });
}
