import { chance } from '../rng.ts';
import { earliest, NEVER } from '../time.ts';
import type { Member, Message } from './member.ts';
import { isLive, supersedes } from './member.ts';
import { liveCount, put, sample } from './roster.ts';
import { adjustAwareness, hasLeft, type MemberChange, spread, type Turn } from './state.ts';
import { Suspicion } from './suspicion.ts';

/**
 * Handles updates about members. A node refutes a suspicion about itself. It stores a new fact about another member,
 * passes it on, and reports it to the controller. An update about an unknown member counts only if that member sent it.
 */

type Suspect = Extract<Message, { type: 'suspect' }>;
type Dead = Extract<Message, { type: 'dead' }>;

/** Maximum number of suspected members that wait for an immediate probe. */
const PROBE_FIRST_MAX = 16;

export function handleAlive(turn: Turn, incoming: Member, passOn = true): void {
  const { state } = turn;
  if (incoming.id === state.self.id) {
    // The node's own updates return, which is harmless. A higher incarnation comes from an earlier agent process with a
    // fast clock.
    const isNewer = incoming.incarnation > state.self.incarnation;
    const hasLeftMessage = incoming.status === 'left' && incoming.incarnation === state.self.incarnation;
    if (isNewer || hasLeftMessage) refute(turn, incoming.incarnation);
    return;
  }
  const current = state.roster.byId.get(incoming.id);
  if (current === undefined) {
    if (!isLive(incoming)) return;
    storeOwn(turn, incoming, 'joined');
    if (passOn) spread(turn, incoming.id, { type: 'alive', member: incoming });
    return;
  }
  if (!supersedes(incoming, current)) {
    if (incoming.incarnation === current.incarnation && state.roster.behind.has(current.id)) {
      storeOwn(turn, { ...incoming, status: current.status }, isLive(current) ? 'updated' : null);
    }
    return;
  }
  state.suspicions.delete(incoming.id);
  storeOwn(turn, incoming, changeTo(incoming, current));
  if (passOn) spread(turn, incoming.id, { type: 'alive', member: incoming });
}

export function handleSuspect(turn: Turn, update: Suspect): void {
  const { state, ctx } = turn;
  if (update.id === state.self.id) {
    if (update.incarnation >= state.self.incarnation) handleAccusation(turn, update.incarnation);
    return;
  }
  const current = state.roster.byId.get(update.id);
  if (current === undefined || update.incarnation < current.incarnation) return;
  const running = state.suspicions.get(update.id);
  if (running !== undefined && update.incarnation === running.incarnation) {
    if (!running.confirm(update.accuser)) return;
    state.suspicionDueMs = earliest(state.suspicionDueMs, running.deadlineMs);
    spread(turn, update.id, update);
    return;
  }
  // A suspicion with a later incarnation only shows that a departed member returned. Wait for the member's own update.
  if (!isLive(current)) return;
  const live = liveCount(state.roster);
  const suspicion = new Suspicion(state.config, live, update.incarnation, update.accuser, ctx.nowMs);
  state.suspicions.set(update.id, suspicion);
  state.suspicionDueMs = earliest(state.suspicionDueMs, suspicion.deadlineMs);
  storeReport(turn, current, 'suspect', update.incarnation, running === undefined ? 'suspected' : null);
  spread(turn, update.id, update);
  const others = update.accuser !== state.self.id && state.probeFirst.length < PROBE_FIRST_MAX;
  if (others && chance(ctx.rng, state.config.confirmingProbes / live)) state.probeFirst.push(update.id);
}

export function handleDead(turn: Turn, update: Dead): void {
  const { state } = turn;
  if (update.id === state.self.id) {
    if (update.incarnation >= state.self.incarnation) handleAccusation(turn, update.incarnation);
    return;
  }
  const current = state.roster.byId.get(update.id);
  if (current === undefined || !supersedes({ incarnation: update.incarnation, status: 'dead' }, current)) return;
  state.suspicions.delete(update.id);
  storeReport(turn, current, 'dead', update.incarnation, changeTo({ ...current, status: 'dead' }, current));
  spread(turn, update.id, update);
}

/** Declares members dead when their suspicion has timed out. */
export function endSuspicions(turn: Turn): void {
  const { state, ctx } = turn;
  if (state.suspicionDueMs > ctx.nowMs) return;
  const over: [string, Suspicion][] = [];
  let next = NEVER;
  for (const [id, suspicion] of state.suspicions) {
    if (suspicion.deadlineMs <= ctx.nowMs) over.push([id, suspicion]);
    else next = earliest(next, suspicion.deadlineMs);
  }
  state.suspicionDueMs = next;
  for (const [id, { incarnation }] of over) handleDead(turn, { type: 'dead', id, incarnation, accuser: state.self.id });
}

/** The accusation to send to a member that may not know it; null if there is none. */
export function accusationOf(turn: Turn, id: string): Message | null {
  const { state } = turn;
  const current = state.roster.byId.get(id);
  if (current === undefined || id === state.self.id) return null;
  switch (current.status) {
    case 'alive':
      return null;
    case 'suspect': {
      const suspicion = state.suspicions.get(id);
      const accuser = suspicion?.accusers[0] ?? state.self.id;
      return { type: 'suspect', id, incarnation: suspicion?.incarnation ?? current.incarnation, accuser };
    }
    case 'dead':
      return { type: 'dead', id, incarnation: current.incarnation, accuser: state.self.id };
    case 'left':
      return { type: 'alive', member: current };
  }
}

/**
 * Publishes a new record of this node. Sends it to `direct` members immediately, and queues it before all other
 * updates. Its incarnation is higher than `above`.
 */
export function announce(
  turn: Turn,
  own: Partial<Pick<Member, 'meta' | 'status'>>,
  above: number,
  direct: number,
): void {
  const { state, ctx, effects } = turn;
  state.self = { ...state.self, ...own, incarnation: Math.max(state.self.incarnation, above) + 1 };
  put(state.roster, state.self, state.config.tombstoneMax, ctx);
  const update: Message = { type: 'alive', member: state.self };
  for (const peer of sample(state.roster, direct, ctx, () => true)) {
    effects.push({ type: 'datagram', to: peer.address, messages: [update] });
  }
  spread(turn, state.self.id, update, true);
}

/** A node that has left does not refute, because it is correct that others consider it gone. */
function refute(turn: Turn, incarnation: number): void {
  if (hasLeft(turn.state)) return;
  turn.state.counters.refutations++;
  announce(turn, {}, incarnation, turn.state.config.gossipFanout);
}

/** A suspected node may be slow. In Lifeguard, a refutation reduces the health score. */
function handleAccusation(turn: Turn, incarnation: number): void {
  if (!hasLeft(turn.state)) adjustAwareness(turn.state, 1);
  refute(turn, incarnation);
}

/** Stores a record that the member itself published. */
function storeOwn(turn: Turn, member: Member, change: MemberChange | null): void {
  turn.state.roster.behind.delete(member.id);
  store(turn, member, change);
}

/** Stores a report of another member. The record keeps the data of its own incarnation. */
function storeReport(
  turn: Turn,
  current: Member,
  status: 'suspect' | 'dead',
  incarnation: number,
  change: MemberChange | null,
): void {
  const { behind } = turn.state.roster;
  if (incarnation > current.incarnation && !behind.has(current.id)) behind.set(current.id, current.incarnation);
  store(turn, { ...current, status, incarnation }, change);
}

function store({ state, ctx, effects }: Turn, member: Member, change: MemberChange | null): void {
  put(state.roster, member, state.config.tombstoneMax, ctx);
  if (change === null) return;
  if (change === 'died' || change === 'left') state.counters.departures++;
  effects.push({ type: 'member', change, member });
}

/** Returns null for a change between two departed states, because it is irrelevant. */
function changeTo(next: Member, before: Member): MemberChange | null {
  switch (next.status) {
    case 'alive':
      if (!isLive(before)) return 'joined';
      return before.status === 'suspect' ? 'refuted' : 'updated';
    case 'suspect':
      return before.status === 'alive' ? 'suspected' : null;
    case 'dead':
    case 'left':
      if (!isLive(before)) return null;
      return next.status === 'left' || before.meta.leaving !== null ? 'left' : 'died';
  }
}
