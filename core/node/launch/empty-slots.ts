/**
 * Fills empty slots. From gossip, every node computes the same empty slots, and the same responder for each of them.
 * Before the responder acts, it lists the cluster's instances in EC2, with one call for all empty slots. What it does
 * depends on what EC2 shows in the slot:
 *
 *     a booting node that gossip does not know yet      -> watch it join
 *     the last holder, ended or failed                  -> fill the slot
 *     the last holder, healthy but unresponsive         -> check again, and fill the slot after the timeout
 *     no node                                           -> fill the slot
 *     several nodes in a row that could not boot        -> wait, then fill the slot
 *     no node, while new nodes for tasks keep failing   -> wait until a probe serves (slots/failed-attempts.ts)
 *
 * A network partition is no reason to fill a slot. As long as EC2 reports a serving node as healthy, it keeps its slot
 * in either of these cases:
 * - The node itself reports that its gossip reaches few members.
 * - The responder reaches less than half of the serving nodes.
 */
import type { NodeView, Outcome } from '../../cloud/calls.ts';
import { slotLabel } from '../../cloud/slot-generation.ts';
import { liveMembers, member, members } from '../../gossip/gossip.ts';
import { mustExist } from '../../invariant.ts';
import { slotsAwaitingProbes } from '../../slots/failed-attempts.ts';
import {
  bootPauseMs,
  findNodes,
  inSlot,
  isAliveButPartitioned,
  isInMinority,
  isLiveNode,
  isServing,
  nextSlotLaunch,
} from '../../slots/nodes.ts';
import { watchLaunched } from '../../slots/provisioning.ts';
import { canPostponeEnd, responderRank, respondersAmong, type Vacancy, vacancies } from '../../slots/vacancy.ts';
import { slotsOf } from '../../spec/spec.ts';
import { after, type MonoMs, NEVER } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { isCallPending, sendCall } from '../calls.ts';
import { type GossipFields, joinUnknownNodes } from '../peers/gossiping.ts';
import { isProvisionedByPeer } from '../peers/membership.ts';
import { awaitsNewerSpec } from '../release/spec-watch.ts';
import type { Step } from '../step.ts';
import { provision } from './provisioning.ts';

/** How long a check is postponed while the node waits for a newer spec. */
const SPEC_WAIT_MS = 500;

/** The fields that filling a slot changes. */
type FillFields = 'provisionings' | 'counters';

/** Tracks the empty slots, and asks EC2 about those for which this node's turn has come. */
export function reconcileVacancies(state: Writable<'vacancies' | 'membersChanged' | 'calls'>, step: Step): void {
  // A draining node leaves empty slots to its peers, unless its drain can wait.
  const isResponsible = state.phase === 'serving' || (state.leaving !== null && canPostponeEnd(state.leaving));
  if (!isResponsible) {
    state.vacancies.clear();
    return;
  }
  if (state.membersChanged) {
    state.membersChanged = false;
    updateVacancies(state, step);
  }
  const dueSlots: number[] = [];
  for (const [slot, { dueMs }] of state.vacancies) if (!step.scheduleIfFuture(dueMs)) dueSlots.push(slot);
  // The newer spec may have removed the slots that look empty.
  if (awaitsNewerSpec(state, step)) {
    for (const slot of dueSlots) postpone(state, slot, SPEC_WAIT_MS, step);
    return;
  }
  if (dueSlots.length === 0 || isCallPending(state, 'empty-slots')) return;
  const unattended = dueSlots.filter((slot) => !state.provisionings.has(slot) && !isFilledByPeer(state, slot));
  for (const slot of dueSlots) if (!unattended.includes(slot)) postpone(state, slot, state.timings.recheckMs, step);
  if (unattended.length > 0) sendCall(state, 'empty-slots', findNodes(state.spec), handleNodeList, step);
}

/** Finds the empty slots, and when this node checks each. The first responder goes first, and its backups follow. */
function updateVacancies(state: Writable<'vacancies'>, step: Step): void {
  const { vacancySettleMs, emptySettleMs, backupResponderMs } = state.timings;
  const responders = respondersAmong(liveMembers(state.gossip));
  const current = vacancies(slotsOf(state.spec), members(state.gossip));
  const emptySlots = new Set(current.map(({ slot }) => slot));
  for (const slot of state.vacancies.keys()) if (!emptySlots.has(slot)) state.vacancies.delete(slot);
  for (const vacancy of current) {
    const rank = responderRank(vacancy, state.identity.id, responders);
    const watched = state.vacancies.get(vacancy.slot);
    const sinceMs = watched?.sinceMs ?? step.nowMs;
    const mayBeBooting = vacancy.lastHolder === null && !state.scaling.addedSlots.has(vacancy.slot);
    const settleMs = mayBeBooting ? emptySettleMs : vacancySettleMs;
    const ownTurnMs = after(sinceMs, settleMs + backupResponderMs * (rank ?? 0));
    const notBeforeMs = watched?.notBeforeMs ?? sinceMs;
    const dueMs = rank === null ? NEVER : latest(ownTurnMs, notBeforeMs);
    const timeoutFromMs = watched?.timeoutFromMs ?? sinceMs;
    state.vacancies.set(vacancy.slot, { sinceMs, timeoutFromMs, notBeforeMs, dueMs });
  }
}

const latest = (a: MonoMs, b: MonoMs): MonoMs => (a > b ? a : b);

/** True if the slot has a node again, or if a peer is launching one. */
function isFilledByPeer(state: ReadonlyState, slot: number): boolean {
  const vacancy = findVacancy(state, slot);
  return vacancy === null || isProvisionedByPeer(state, slot, vacancy.lastGeneration);
}

function handleNodeList(
  state: Writable<'vacancies' | 'calls' | FillFields | GossipFields>,
  outcome: Outcome<'findNodes'>,
  step: Step,
): void {
  if (outcome.ok) joinUnknownNodes(state, outcome.value, step);
  const nodes = outcome.ok ? outcome.value : [];
  const { recheckMs, partitionRecheckMs } = state.timings;
  const { unresponsiveTimeoutMs } = state.spec.policy;
  const inMinority = isInMinority(new Set(liveMembers(state.gossip).map(({ id }) => id)), nodes);
  const awaitingProbes = slotsAwaitingProbes(state.spec, nodes, step.wallMs);
  for (const [slot, watched] of [...state.vacancies]) {
    if (watched.dueMs > step.nowMs || state.provisionings.has(slot)) continue;
    const vacancy = findVacancy(state, slot);
    postpone(state, slot, recheckMs, step);
    if (!outcome.ok || vacancy === null || awaitingProbes.has(slot)) continue;
    const nodesInSlot = inSlot(slot, nodes);
    const isPartitioned = nodesInSlot.some((node) => isAliveButPartitioned(node) || (inMinority && isServing(node)));
    const isOverdue = step.nowMs - watched.timeoutFromMs >= unresponsiveTimeoutMs;
    if (isPartitioned) {
      // The timeout starts again, and a long partition is checked less often.
      const isLongPartition = step.nowMs - watched.sinceMs >= unresponsiveTimeoutMs;
      state.vacancies.set(slot, { ...watched, timeoutFromMs: step.nowMs });
      postpone(state, slot, isLongPartition ? partitionRecheckMs : recheckMs, step);
    }
    evaluateSlot(state, vacancy, nodes, { isPartitioned, isOverdue }, step);
  }
}

/** Applies the table at the top of this file to one slot. */
function evaluateSlot(
  state: Writable<'vacancies' | 'calls' | FillFields>,
  vacancy: Vacancy,
  nodes: readonly NodeView[],
  { isPartitioned, isOverdue }: { readonly isPartitioned: boolean; readonly isOverdue: boolean },
  step: Step,
): void {
  const { slot, lastHolder, lastGeneration } = vacancy;
  const nodesInSlot = inSlot(slot, nodes);
  const liveNodes = nodesInSlot.filter((node) => isLiveNode(node));
  // The generation rules out an older node that EC2 never ended.
  const newNode = liveNodes.find(
    ({ slotLaunch, instanceId }) =>
      slotLaunch !== null && slotLaunch.generation >= lastGeneration && member(state.gossip, instanceId) === undefined,
  );
  if (newNode?.slotLaunch && !isServing(newNode)) {
    if (!isPartitioned)
      state.provisionings.set(slot, watchLaunched(newNode.slotLaunch, newNode.instanceId, step, nodes));
    return;
  }
  const hasVanished = lastHolder !== null && lastHolder.status !== 'left' && lastHolder.meta.leaving === null;
  // A node that serves but is unknown to gossip became unresponsive before this agent started.
  const unresponsive =
    newNode ?? (hasVanished ? liveNodes.find(({ instanceId }) => instanceId === lastHolder.id) : undefined);
  if (unresponsive !== undefined && (isPartitioned || !isOverdue)) {
    checkInstanceStatus(state, vacancy, unresponsive.instanceId, nodes, step);
    return;
  }
  const pauseMs = bootPauseMs(nodesInSlot, state.spec.policy, step.wallMs);
  if (pauseMs > 0) postpone(state, slot, pauseMs, step);
  else fillSlot(state, vacancy, nodes, step);
}

/** Asks for the status checks of an unreachable node that EC2 still lists as running, to learn if it has failed. */
function checkInstanceStatus(
  state: Writable<'calls'>,
  vacancy: Vacancy,
  instanceId: string,
  nodes: readonly NodeView[],
  step: Step,
): void {
  const call = { op: 'describeNode', instanceId } as const;
  sendCall(
    state,
    'empty-slots',
    call,
    (node, outcome, later) => handleStatus(node, vacancy, nodes, outcome, later),
    step,
  );
}

function handleStatus(
  state: Writable<FillFields>,
  { slot, lastGeneration }: Vacancy,
  nodes: readonly NodeView[],
  outcome: Outcome<'describeNode'>,
  step: Step,
): void {
  const vacancy = findVacancy(state, slot);
  // The slot may have been filled while the call was pending.
  if (vacancy?.lastGeneration !== lastGeneration || state.provisionings.has(slot) || !outcome.ok) return;
  const node = outcome.value;
  // "No such instance" proves nothing, because EC2 is eventually consistent. The next check decides.
  if (node === null || (isLiveNode(node) && node.statusOk !== false)) return;
  // A newer node in the list is left to the slot record, which tells whether it was launched for this loss.
  const otherSlots = nodes.filter(({ slotLaunch }) => slotLaunch?.slot !== slot);
  fillSlot(state, vacancy, [...otherSlots, node], step);
}

function fillSlot(state: Writable<FillFields>, vacancy: Vacancy, nodes: readonly NodeView[], step: Step): void {
  const { slot, lastGeneration, lastHolder } = vacancy;
  if (lastHolder !== null && lastHolder.status === 'dead' && lastHolder.meta.leaving === null) {
    state.counters.failuresConfirmed++;
    const fields = { member: lastHolder.id, slotLabel: slotLabel({ slot, generation: lastGeneration }) };
    step.log('warn', 'failure-confirmed', fields);
  }
  const generation = Math.max(lastGeneration + 1, nextSlotLaunch(slot, nodes).generation);
  provision(state, 'required', { slot, generation, attempt: 0 }, step, nodes);
}

function findVacancy(state: ReadonlyState, slot: number): Vacancy | null {
  return vacancies(slotsOf(state.spec), members(state.gossip)).find((vacancy) => vacancy.slot === slot) ?? null;
}

function postpone(state: Writable<'vacancies'>, slot: number, delayMs: number, step: Step): void {
  const watched = state.vacancies.get(slot);
  if (!mustExist(watched, 'Only the check of a watched slot is postponed.')) return;
  const notBeforeMs = step.wakeIn(delayMs);
  state.vacancies.set(slot, { ...watched, notBeforeMs, dueMs: notBeforeMs });
}
