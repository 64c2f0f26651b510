/**
 * The decisions of one node. This file combines gossip, interruptions, drains, and slots into one function, `stepNode`.
 * The agent runs it on real nodes, and the fault schedules run thousands of nodes in virtual time.
 *
 * Each event from the host causes one step:
 *
 * 1. {@link handleEvent} records the event in the state. The outcome of a call goes to the handler that was passed to
 *    `sendCall`.
 * 2. Each of the {@link CONTROLLERS} compares the state with what should be, and acts on the difference.
 * 3. The host carries out the resulting effects. It reports the outcome of each call as a new event.
 */

import { GOSSIP_PRESETS } from '../gossip/config.ts';
import { createGossip, nextGossipDeadlineMs } from '../gossip/gossip.ts';
import type { ReleaseRecord } from '../release/record.ts';
import { specToRun } from '../release/versions.ts';
import { sizedSpec } from '../scaling/size.ts';
import type { Spec } from '../spec/spec.ts';
import { type Context, earliest, type MonoMs, NEVER } from '../time.ts';
import { deliverOutcome, expireCalls } from './calls.ts';
import { handleStopRequest, reconcileLeaving } from './drain/draining.ts';
import { handleImds, reconcileInterruption } from './drain/interruption.ts';
import { reconcilePostponement } from './drain/postponed-replacement.ts';
import { reportRebalancePause } from './drain/rebalance-pause.ts';
import { reconcileBlockedDisruption } from './drain/safety.ts';
import { reconcileTaskWait } from './drain/tasks.ts';
import { reconcileCanary } from './health/canary.ts';
import { reconcileRepair } from './health/repair.ts';
import { handleDiskReport, handleWorkloadStatus, reconcileServing, reconcileStart } from './health/serving.ts';
import { addNewTargets } from './health/targets.ts';
import { checkInvariants } from './invariants.ts';
import { reconcileVacancies } from './launch/empty-slots.ts';
import { reconcileLaunchLimit } from './launch/launch-limit.ts';
import { reconcileProvisioning } from './launch/provisioning.ts';
import { reconcileTurn } from './launch/turn.ts';
import { buildMeta, gossip, handlePublication, publishMeta } from './peers/gossiping.ts';
import { reconcileOwnTags } from './peers/own-tags.ts';
import type { NodeEffect, NodeEvent } from './port.ts';
import { reconcileRelease } from './release/release.ts';
import { reconcileUpdate } from './release/rolling-update.ts';
import { reconcileSpec } from './release/spec-watch.ts';
import { handleOutput } from './release/trial.ts';
import { reconcileReplicas } from './replicas/replicas.ts';
import { reconcileLocks } from './replicas/singleton-lock.ts';
import { handleLoadReports, reconcileScaling } from './scaling/scaling.ts';
import { type NodeIdentity, NodeState } from './state.ts';
import { Step } from './step.ts';

/**
 * The controllers, in the order in which they run after every event. Each one's signature lists the fields that it may
 * change, and the compiler enforces that list: see access.ts.
 *
 * The order matters because a change does not cause another step. A controller sees the changes of those above it at
 * once, but the changes of those below it only after the next event or wake-up.
 */
const CONTROLLERS: readonly ((state: NodeState, step: Step) => void)[] = [
  // First, because it can enter the phase `serving`, which most of the others wait for.
  reconcileStart,
  // Computes the replica layout, which reconcileInterruption, reconcileRelease, and reconcileLeaving read.
  reconcileReplicas,
  // Before reconcileUpdate, which reads the list of healthy replacements that this one keeps. If both are blocked, this
  // one's reason is reported, because only the first blocked disruption of a step is.
  reconcileInterruption,
  reconcileUpdate,
  // After reconcileInterruption, which starts the wait for tasks.
  reconcilePostponement,
  // After those above, which can start a drain. A draining node must not start workloads or register targets.
  reconcileServing,
  // After reconcileUpdate, so that a halted update is reported at once. It decides whether the node is on trial, which
  // the next two read, and tracks the health checks that a canary must pass.
  reconcileRelease,
  reconcileCanary,
  reconcileRepair,
  // After reconcileUpdate and reconcileRepair, which decide whether the node needs a replacement.
  reconcileLaunchLimit,
  // After everything that can start a drain, so that the drain takes its first actions in the same step.
  reconcileLeaving,
  // After reconcileReplicas, whose request for a lock is valid only within the step.
  reconcileLocks,
  // Only sends a query, whose response starts the launches. No other controller depends on its place.
  reconcileVacancies,
  // After the controllers that request a launch (interruption, update, postponement, repair, and leaving), because a
  // request schedules no wake-up of its own.
  reconcileProvisioning,
  // Runs a script with its own calls. No other controller depends on its place.
  reconcileTurn,
  // The spec and the size change only when a response arrives, so all controllers of a step see the same ones. The spec
  // is polled after reconcileLeaving, which holds back the node's replacement while a read is pending.
  reconcileSpec,
  reconcileScaling,
  // After all that can block a disruption, because their reasons matter more.
  reportRebalancePause,
  // These two clear the wait and the block, unless a controller above renewed them in this step.
  reconcileTaskWait,
  reconcileBlockedDisruption,
  // After the blocked disruption and the phase are final, because it reports them.
  reconcileOwnTags,
  // Last, so that peers get the result of the whole step. A node on trial is thus never published as healthy before
  // reconcileRelease has seen it. The controllers above read the record that was last published.
  publishMeta,
];

interface NodeOptions {
  readonly identity: NodeIdentity;
  readonly spec: Spec;
  readonly keepInstance: boolean;
  /** The release record at the start, if there is one. It decides which version of the workloads the node runs. */
  readonly release?: ReleaseRecord | null;
}

export function createNode({ identity, spec, keepInstance, release = null }: NodeOptions, ctx: Context): NodeState {
  const { id, address } = identity;
  const state = new NodeState(identity, specToRun(identity, spec, release), keepInstance, release, ctx.nowMs);
  // Even if the node runs the former workloads, it follows the newest spec, like a node from before the deployment.
  state.spec = sizedSpec(spec, null);
  addNewTargets(state, ctx.nowMs);
  state.meta = buildMeta(state);
  const self = { id, address, incarnation: ctx.wallMs, status: 'alive', meta: state.meta } as const;
  state.gossip = createGossip(self, GOSSIP_PRESETS[state.spec.gossip.preset], ctx);
  return state;
}

/**
 * Handles one event, and returns the effects for the host to carry out. The state is changed in place. Every controller
 * looks at all current facts after each event, so a lost or repeated event causes no lasting harm.
 */
export function stepNode(
  state: NodeState,
  event: NodeEvent,
  ctx: Context,
): { readonly state: NodeState; readonly effects: readonly NodeEffect[] } {
  const step = new Step(ctx);
  // A host that is shutting down can still send events.
  if (isGone(state)) return { state, effects: step.effects };
  state.stepNumber++;
  handleEvent(state, event, step);
  expireCalls(state, step);
  if (!isGone(state)) for (const reconcile of CONTROLLERS) reconcile(state, step);
  state.wakeMs = isGone(state) ? NEVER : earliest(step.wakeMs, nextGossipDeadlineMs(state.gossip));
  checkInvariants(state);
  return { state, effects: step.effects };
}

const isGone = (state: NodeState): boolean => state.phase === 'gone';

/** The latest time at which the host must send the next `tick` event. */
export const nextDeadlineMs = ({ wakeMs }: NodeState): MonoMs => wakeMs;

function handleEvent(state: NodeState, event: NodeEvent, step: Step): void {
  switch (event.type) {
    case 'tick':
    case 'datagram':
    case 'exchange':
    case 'exchange-answer':
    case 'exchange-failed':
      if (event.type === 'datagram') handleLoadReports(state, event.messages, step);
      gossip(state, event, step);
      return;
    case 'imds':
      handleImds(state, event.signal, event.status, event.body, step);
      return;
    case 'outcome':
      deliverOutcome(state, event.id, event.outcome, step);
      return;
    case 'workload':
      handleWorkloadStatus(state, event.name, event.status, step);
      return;
    case 'disk':
      handleDiskReport(state, event.fullDisk, step);
      return;
    case 'output':
      handleOutput(state, event.name, event.text);
      return;
    case 'publish':
      handlePublication(state, event, step);
      return;
    case 'usage':
      state.scaling.usage = event;
      return;
    case 'stop':
      handleStopRequest(state, event.reason, step);
      return;
  }
}
