/** Stops the workloads of a draining node, each at the time that drain/stop-order.ts gives it. */
import type { Drain } from '../../drain/drain.ts';
import { type StoppingWorkload, stopSignalMs, timeToStopMs } from '../../drain/stop-order.ts';
import { mustExist } from '../../invariant.ts';
import type { WorkloadSpec } from '../../spec/spec.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { isRunning } from '../health/workload-state.ts';
import { findReplacement } from '../peers/membership.ts';
import { isReplicaReplaced } from '../replicas/replica-layout.ts';
import { runsEverywhere } from '../replicas/reported-replicas.ts';
import type { Step } from '../step.ts';
import { taskStopTimeoutMs } from './tasks.ts';

/** This node's workloads, each with the settings of the newest spec if that still contains it. */
export const ownWorkloads = ({ spec, initialWorkloads }: ReadonlyState): readonly WorkloadSpec[] =>
  initialWorkloads.map((initial) => spec.workloads.find(({ name }) => name === initial.name) ?? initial);

export function stopSettings({ targets }: ReadonlyState, spec: WorkloadSpec): Omit<StoppingWorkload, 'isReplaced'> {
  return {
    stopWhen: spec.kind === 'tasks' ? undefined : spec.stopWhen,
    stopTimeoutMs: spec.stopTimeoutMs,
    hasTargets: targets.some((target) => target.workload === spec.name),
  };
}

/**
 * True if other nodes have taken over this node's part of a workload, as far as they ever will.
 * @param needsReplacement false if no other node will take this slot, or if one has already taken it
 */
export function isWorkloadReplaced(state: ReadonlyState, name: string, needsReplacement: boolean): boolean {
  const isSlotReady = !needsReplacement || findReplacement(state)?.meta.workload === 'healthy';
  return runsEverywhere(state.spec, name) ? isSlotReady : isReplicaReplaced(state, name, isSlotReady);
}

export function stopWorkloads(state: Writable<'workloads'>, drain: Drain, needsReplacement: boolean, step: Step): void {
  for (const spec of ownWorkloads(state)) {
    const { name, kind, stopTimeoutMs } = spec;
    const workload = state.workloads.get(name);
    if (!mustExist(workload, 'Each of the workloads that a node started with has a state.')) continue;
    if (!isRunning(workload)) continue;
    const isReplaced = isWorkloadReplaced(state, name, needsReplacement);
    const settings = { ...stopSettings(state, spec), isReplaced };
    if (step.scheduleIfFuture(stopSignalMs(drain, settings, state.spec.policy.drainMs))) continue;
    if (settings.stopWhen === 'replacement-is-ready' && !isReplaced) {
      step.log('warn', 'replacement-not-ready', { workload: name });
    }
    state.workloads.set(name, { ...workload, stopRequested: true });
    const timeoutMs =
      kind === 'tasks' ? taskStopTimeoutMs(state, step) : timeToStopMs(drain, stopTimeoutMs, step.nowMs);
    step.emit({ type: 'stop-workload', name, timeoutMs });
  }
}
