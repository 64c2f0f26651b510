/**
 * Checks that the agents have done their own work. The functions cover for an agent that fails, so a replacement and a correct
 * result prove nothing about it.
 */

import { readIncidents, readLaunches } from '@synkti/client/incidents';
import { nextGeneration, type SlotGeneration, slotLabel } from '@synkti/core/cloud/slot-generation';
import { heldUntil, planDrain } from '@synkti/core/drain/plan';
import type { DrainStep } from '@synkti/core/drain/steps';
import { longestStopMs } from '@synkti/core/drain/stop-order';
import type { LaunchedBy } from '@synkti/core/slots/launch';
import type { Spec } from '@synkti/core/spec/spec';
import { expect, NotYet, type TestRun } from './test-run.ts';

/** Returns who has launched the node that followed this one in its slot. */
export async function launcherAfter(
  test: TestRun,
  cluster: string,
  lost: SlotGeneration,
): Promise<LaunchedBy | 'unknown'> {
  const { spec } = await test.view(cluster);
  const next = nextGeneration(lost);
  return (await readLaunches(test.session, spec.bucket, [next])).get(slotLabel(next))?.by ?? 'unknown';
}

const OWN_STEPS: readonly DrainStep[] = ['notify-peers', 'deregister', 'stop'];

/** The times of a drain after a notice. */
export interface DrainTimes {
  readonly detectedMs: number;
  readonly deadlineMs: number;
  /** When the node left the load balancer. */
  readonly leftMs: number;
}

/** @throws Failure unless the node's agent has seen its notice, launched its replacement, and drained the node in time */
export async function expectOwnDrain(test: TestRun, cluster: string, node: string): Promise<DrainTimes> {
  const { spec } = await test.view(cluster);
  const wanted = { id: node, sinceMs: 0, limit: 1, onDemand: new Map() };
  const { writtenBy, cause, atMs, deadlineMs, drainedMs, steps, slotLaunch } = await test.until(5, async () => {
    const [incident] = (await readIncidents(test.session, spec, wanted)).incidents;
    return incident ?? new NotYet(`${node} has no incident.`);
  });
  expect(writtenBy === 'node', `The agent of ${node} has not reported a drain.`);
  expect(
    cause === 'interruption' && deadlineMs !== null,
    `The agent of ${node} has not seen its notice. It has drained for the cause "${cause}".`,
  );
  const late = OWN_STEPS.find((name) => {
    const outcome = steps.find(({ step }) => step === name)?.outcome;
    return outcome !== 'done' && outcome !== 'skipped';
  });
  expect(late === undefined, `The agent of ${node} has not completed the step "${late}" of its drain.`);
  expect(drainedMs !== null && drainedMs <= deadlineMs, `The agent of ${node} has drained after its deadline.`);
  const by = await launcherAfter(test, cluster, slotLaunch);
  expect(by === 'agent', `The launcher of the replacement was "${by}", and not the agent of ${node}.`);
  return { detectedMs: atMs, deadlineMs, leftMs: steps.find(({ step }) => step === 'deregister')?.endedMs ?? atMs };
}

/** Allows for the clocks of this machine and the node. */
const CLOCK_MARGIN_MS = 2_000;

/**
 * Returns the earliest time at which an interrupted node may rightly leave the load balancer.
 * @param bootingMs the last time at which its replacement was seen not to serve yet
 */
export function earliestLeaveMs(
  { policy, workloads }: Pick<Spec, 'policy' | 'workloads'>,
  { detectedMs, deadlineMs }: DrainTimes,
  bootingMs: number,
): number {
  const stopMs = longestStopMs(workloads);
  const limitMs = detectedMs + heldUntil(planDrain(deadlineMs - detectedMs, policy, stopMs), policy, stopMs);
  return Math.min(limitMs, bootingMs) - CLOCK_MARGIN_MS;
}
