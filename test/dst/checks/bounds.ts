/**
 * How long each kind of trouble may last after the last change of the world. Each bound is the sum of the documented
 * timeouts on the slowest way out. None is fitted to what runs have shown.
 */

import { MAX_PREPARATION_WAIT_MS } from '@synkti/core/node/drain/tasks';
import { NODE_TIMINGS } from '@synkti/core/node/timings';
import { orphanGraceMs, WORKER_TIMINGS } from '@synkti/core/tasks/worker/timings';
import { MINUTE_MS } from '@synkti/core/units';
import { type Setup, sizeOf } from '../world/setup.ts';
import { probationMs } from './zone-share.ts';

/** The time that the reconciler leaves to the agents, beyond their own timeouts. */
const AGENT_GRACE_MS = 5 * MINUTE_MS;
/** The longest pause after a failed request. */
const RETRY_MS = MINUTE_MS;
/** The longest `stop-timeout` that the task of a story may have. */
const TASK_STOP_MS = 10 * MINUTE_MS;
/** Without an `idleTimeout`, the smallest node waits for up to this long if tasks arrive one by one. */
const LONGEST_IDLE_MS = 20 * MINUTE_MS;

export type Bounds = ReturnType<typeof boundsOf>;

export function boundsOf(setup: Setup) {
  const { reconcileMs, cooldownMs, leaseMs, policy } = setup;
  const { bootTimeoutMs, unresponsiveTimeoutMs } = policy;
  const node = NODE_TIMINGS[setup.preset];
  const worker = WORKER_TIMINGS[setup.preset];
  const startMs = RETRY_MS + setup.launchDelayMs + setup.describeLagMs;
  const idleDrainMs = policy.drainMs + RETRY_MS;
  const drainMs = idleDrainMs + (setup.maxTasks > 0 ? TASK_STOP_MS : 0);
  /** A node that never serves is given up by the next run of the reconciler. */
  const failedNodeMs = bootTimeoutMs + (policy.trialMs ?? 0) + 3 * node.provingMs + reconcileMs;
  /** A sick node is restarted and gets the boot timeout. Each other zone fails once. Then the slot pauses. */
  const fillMs =
    node.restartAfterMs +
    bootTimeoutMs +
    (setup.zones.length - 1) * failedNodeMs +
    bootTimeoutMs +
    reconcileMs +
    startMs;
  /** A node waits until its successor has prepared for its tasks, but not for longer than the limit. */
  const preparationMs = setup.preparations === 'hang' ? MAX_PREPARATION_WAIT_MS : setup.prepareMs;
  const keptMs = (setup.maxZoneSpotPercent ?? 100) === 100 ? 0 : probationMs(setup);
  const handoverMs = failedNodeMs + AGENT_GRACE_MS + preparationMs + keptMs + drainMs;
  const hasSizes =
    setup.scale === 'tasks' &&
    (new Set(setup.types.map((type) => sizeOf(type).vCpus)).size > 1 || setup.maxDiskGiB !== undefined);
  const longestIdleMs = hasSizes && setup.hasDefaultCooldown && !setup.hasWeb ? LONGEST_IDLE_MS : cooldownMs;
  return {
    /** Agents give up a node that hangs, and then a replacement that never joins. */
    lossMs: unresponsiveTimeoutMs + bootTimeoutMs + setup.launchDelayMs,
    fillMs,
    failedNodeMs,
    startMs,
    /** The same if faults have hit only so many nodes of the slot. Launches pause after the second failure. */
    refillMs: (illNodes: number): number =>
      Math.min(
        fillMs,
        node.specPollMs + reconcileMs + startMs + illNodes * failedNodeMs + (illNodes > 1 ? bootTimeoutMs : 0),
      ),
    /** If several nodes are sick, the next one waits for its canary and for the test. After a failed one, they all pause. */
    canaryMs: (hasFailed: boolean): number =>
      bootTimeoutMs / 2 + node.recheckMs + 3 * node.provingMs + drainMs + (hasFailed ? 5 * bootTimeoutMs : 0),
    /** A task worker fails to read the queue five times, and its node writes that into a tag. */
    reportMs: (5 * (worker.maxQueueAgeMs + RETRY_MS)) / 2 + node.tagIntervalMs + setup.describeLagMs,
    /** Two nodes share a slot until the newer one has served or failed, and one of them has drained. */
    handoverMs,
    /** From the end of one voluntary replacement to the end of the next. */
    replacementMs: node.specPollMs + reconcileMs + handoverMs + startMs,
    /** The size follows the spec, the schedule, or the load. */
    resizeMs: node.specPollMs + reconcileMs + cooldownMs + setup.scaleOutMs + node.queueKnownMs,
    /** An idle node outlasts the cooldown, perhaps again under another deciding node, and then drains. */
    idleMs: longestIdleMs + cooldownMs + node.queueKnownMs + reconcileMs + AGENT_GRACE_MS + idleDrainMs,
    /** In a drain that can wait, a task gets its stop timeout after the notification, and again after SIGTERM. */
    slowStopMs: 2 * TASK_STOP_MS,
    /** No node makes way for a size that EC2 has refused within this time. */
    distrustMs: 30 * MINUTE_MS,
    /** A lease expires, the task backs off and waits for its turn, an idle node makes way, and a new one serves. */
    taskStartMs: leaseMs + worker.maxBackoffMs + worker.starvationMs + cooldownMs + setup.scaleOutMs + drainMs + fillMs,
    /** In addition to the work itself: the inputs, a restore, the uploads, and their retries. */
    taskEndMs: setup.prepareMs + drainMs + worker.maxBackoffMs + 5 * RETRY_MS,
    /** A task that has ended is archived by its holder, or by another node after the lease has expired. */
    archiveMs: leaseMs + 2 * orphanGraceMs(worker) + worker.maxQueueAgeMs + reconcileMs + 5 * RETRY_MS,
    /** A node that has been given up runs beside the one that takes its place. */
    overLimitMs: 2 * MINUTE_MS,
  };
}

/** Pauses that double from a tenth of the boot timeout, and one launch in each run of the reconciler. */
export const launchesPerSlotAndHour = ({ policy, reconcileMs }: Setup): number =>
  4 + Math.ceil((60 * MINUTE_MS) / policy.bootTimeoutMs) + Math.ceil((60 * MINUTE_MS) / reconcileMs);

/** For each node, slot, and running task. No documented interval is shorter than five seconds, and a few can coincide. */
export const callsPerMinute = ({ preset }: Setup): number => (preset === 'lan' ? 60 : 600);
