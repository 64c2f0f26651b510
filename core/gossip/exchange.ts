import { chance, pick, randomBetween } from '../rng.ts';
import { after } from '../time.ts';
import { EXCHANGE_MEMBERS_MAX } from './codec.ts';
import { exchangeIntervalMs } from './config.ts';
import type { Address, Exchange, Member } from './member.ts';
import { isLive, supersedes } from './member.ts';
import { expectMany, liveCount, put, sample } from './roster.ts';
import type { GossipState, Turn } from './state.ts';
import { handleAlive, handleSuspect } from './updates.ts';

/**
 * Exchanges the full state over TCP. This repairs lost updates, adds new members through seeds, and heals network
 * partitions.
 */

/** Maximum number of seeds. Later ones are ignored. */
const SEEDS_MAX = 64;
/** Number of seeds that are contacted at the same time. */
const SEEDS_AT_ONCE = 3;
/** Maximum number of attempts for a seed that does not answer. With the backoff, they take minutes. */
const SEED_TRIES_MAX = 12;
const BACKOFF_DOUBLINGS_MAX = 5;
/**
 * If an exchange brings more new records than this and than the node has, the node itself is new. Then it does not pass
 * them on.
 */
const NEWCOMER_MIN = 16;
/** If there are more new records than this, the sorted lists are rebuilt later instead of updated each time. */
const EXPECT_MANY = 64;

export function fullState(state: GossipState): Exchange {
  const { roster } = state;
  const members: Member[] = [];
  for (const member of roster.byId.values()) {
    // The record and the status of such a member have different incarnations, so one record cannot contain both.
    // Updates carry its status.
    if (!roster.behind.has(member.id)) members.push(member);
    if (members.length >= EXCHANGE_MEMBERS_MAX) break;
  }
  return { sender: state.self.id, members };
}

export function mergeExchange(turn: Turn, { sender, members }: Exchange): void {
  const { roster } = turn.state;
  const unknown = members.length - roster.byId.size;
  const passOn = unknown <= Math.max(NEWCOMER_MIN, roster.byId.size);
  if (unknown > EXPECT_MANY) expectMany(roster);
  for (const member of members) {
    if (roster.byId.get(member.id) !== member) mergeMember(turn, member, sender, passOn);
  }
}

function mergeMember(turn: Turn, member: Member, sender: string, passOn: boolean): void {
  const { state } = turn;
  const { id, incarnation } = member;
  if (member.status === 'alive' || member.status === 'left') {
    handleAlive(turn, member, passOn);
    return;
  }
  const current = state.roster.byId.get(id);
  if (member.status === 'dead' && (current === undefined || !isLive(current))) {
    if (current === undefined || !supersedes(member, current)) return;
    state.roster.behind.delete(id);
    put(state.roster, member, state.config.tombstoneMax, turn.ctx);
    return;
  }
  // The sender reports a member as dead. That counts as one accusation, so the member can refute it.
  if (id !== state.self.id) handleAlive(turn, { ...member, status: 'alive' }, passOn);
  handleSuspect(turn, { type: 'suspect', id, incarnation, accuser: sender });
}

export function beginJoin({ state, ctx }: Turn, seeds: readonly Address[]): void {
  for (const address of seeds) {
    if (state.join.pending.size >= SEEDS_MAX) break;
    const name = addressName(address);
    if (name !== addressName(state.self.address)) state.join.pending.set(name, { address, tries: 0 });
  }
  state.join.rounds = 0;
  state.join.nextMs = ctx.nowMs;
}

/**
 * Contacts seeds that are not known members yet. All seeds get their turn, because otherwise two halves might never
 * meet.
 */
export function runJoin(turn: Turn): void {
  const { state, ctx } = turn;
  const { join } = state;
  if (join.pending.size === 0 || join.nextMs > ctx.nowMs) return;
  for (const id of state.roster.order) {
    const member = state.roster.byId.get(id);
    if (member !== undefined) join.pending.delete(addressName(member.address));
  }
  for (const [name, seed] of [...join.pending].slice(0, SEEDS_AT_ONCE)) {
    // Move the seed to the end, or remove it after too many attempts.
    join.pending.delete(name);
    seed.tries++;
    if (seed.tries < SEED_TRIES_MAX) join.pending.set(name, seed);
    exchangeWith(turn, seed.address);
  }
  const backoff = state.config.joinRetryMs * 2 ** Math.min(BACKOFF_DOUBLINGS_MAX, join.rounds);
  join.rounds++;
  join.nextMs = after(ctx.nowMs, Math.round(randomBetween(ctx.rng, backoff, backoff * 1.5)));
}

export function seedAnswered(state: GossipState, from: Address): void {
  state.join.pending.delete(addressName(from));
}

/** The regular exchange with a live member. */
export function runExchange(turn: Turn): void {
  const { state, ctx } = turn;
  if (state.nextExchangeMs > ctx.nowMs || state.roster.order.length === 0) return;
  state.nextExchangeMs = after(ctx.nowMs, exchangeIntervalMs(state.config, liveCount(state.roster)));
  const [partner] = sample(state.roster, 1, ctx, (m) => m.status === 'alive');
  if (partner !== undefined) exchangeWith(turn, partner.address);
}

/**
 * Contacts a dead member. The probability limits the whole cluster to about one attempt per dead member and interval.
 */
export function runReconnect(turn: Turn): void {
  const { state, ctx } = turn;
  if (state.nextReconnectMs > ctx.nowMs || state.roster.tombstones.size === 0) return;
  state.nextReconnectMs = after(ctx.nowMs, state.config.reconnectIntervalMs);
  const dead: Member[] = [];
  for (const id of state.roster.tombstones.keys()) {
    const member = state.roster.byId.get(id);
    if (member?.status === 'dead') dead.push(member);
  }
  if (!chance(ctx.rng, dead.length / liveCount(state.roster))) return;
  const member = pick(ctx.rng, dead);
  if (member !== undefined) exchangeWith(turn, member.address);
}

function exchangeWith({ state, effects }: Turn, to: Address): void {
  state.counters.exchanges++;
  effects.push({ type: 'exchange', to, exchange: fullState(state) });
}

const addressName = (address: Address): string => `${address.host}:${address.port}`;
