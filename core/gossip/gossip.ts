import { after, type Context, earliest, type MonoMs, NEVER } from '../time.ts';
import { unsendable } from './codec.ts';
import type { GossipConfig } from './config.ts';
import { beginJoin, fullState, mergeExchange, runExchange, runJoin, runReconnect, seedAnswered } from './exchange.ts';
import type { Address, Exchange, Member, Message, Meta } from './member.ts';
import {
  dropProbes,
  handleAck,
  handleNack,
  handlePingReq,
  nextProbeDeadlineMs,
  runProbes,
  startProbes,
} from './probe.ts';
import { allMembers, forgetDead, liveOnes, nextForgetMs, sample } from './roster.ts';
import { adjustAwareness, type GossipEffect, GossipState, hasLeft, send, type Turn } from './state.ts';
import { accusationOf, announce, endSuspicions, handleAlive, handleDead, handleSuspect } from './updates.ts';

export type { GossipEffect, GossipState, MemberChange } from './state.ts';

/**
 * Cluster membership by gossip: SWIM (Das, Gupta, Motivala, DSN 2002) with Lifeguard (Dadgar, Phillips, Currey, DSN
 * 2018), as a decision function. The host provides encryption, sockets, and timers. This is the peer-to-peer discovery
 * of a cluster: a node gets its first addresses from EC2, and learns of later arrivals and failures from its peers.
 *
 * A node trusts every sender with the key of the cluster. Replayed datagrams cause no harm: incarnations only increase,
 * nodes remember departed members, and an answer must match a probe in progress.
 */
export type GossipEvent =
  /** `nextGossipDeadlineMs` has passed. */
  | { readonly type: 'tick' }
  /** A datagram that was decrypted and decoded. */
  | { readonly type: 'datagram'; readonly from: Address; readonly messages: readonly Message[] }
  /** A full state exchange from a peer. Answer it with `exchange-reply` on the same connection. */
  | { readonly type: 'exchange'; readonly connection: number; readonly exchange: Exchange }
  /** The answer to an exchange that this node started. */
  | { readonly type: 'exchange-answer'; readonly to: Address; readonly exchange: Exchange }
  | { readonly type: 'exchange-failed'; readonly to: Address }
  /** Contacts each seed until it answers, becomes a known member, or has failed 12 times. */
  | { readonly type: 'join'; readonly seeds: readonly Address[] }
  /** This node's own record changed. */
  | { readonly type: 'meta'; readonly meta: Meta }
  /** This node leaves. It notifies its peers. After that, it only answers and passes on updates. */
  | { readonly type: 'leave' };

/**
 * Creates the gossip of a node that knows only itself. `self.status` must be alive.
 *
 * @throws RangeError when the record cannot be encoded, because the identity of the node is invalid
 */
export function createGossip(self: Member, config: GossipConfig, ctx: Context): GossipState {
  const problem = unsendable(self);
  if (problem !== null) throw new RangeError(problem);
  return new GossipState(self, config, ctx);
}

/** Updates the state in place, and returns what the host must do. */
export function stepGossip(state: GossipState, event: GossipEvent, ctx: Context): readonly GossipEffect[] {
  const turn: Turn = { state, ctx, effects: [] };
  allowForStall(turn);
  switch (event.type) {
    case 'tick':
      break;
    case 'datagram':
      handleDatagram(turn, event.from, event.messages);
      break;
    case 'exchange':
      mergeExchange(turn, event.exchange);
      turn.effects.push({ type: 'exchange-reply', connection: event.connection, exchange: fullState(state) });
      break;
    case 'exchange-answer':
      seedAnswered(state, event.to);
      mergeExchange(turn, event.exchange);
      break;
    case 'exchange-failed':
      state.counters.exchangeFailures++;
      break;
    case 'join':
      beginJoin(turn, event.seeds);
      break;
    case 'meta':
      if (hasLeft(state)) break;
      announce(turn, { meta: event.meta }, state.self.incarnation, state.config.gossipFanout);
      break;
    case 'leave':
      if (hasLeft(state)) break;
      announce(turn, { status: 'left' }, state.self.incarnation, state.config.gossipFanout * 2);
      break;
  }
  runDue(turn);
  return turn.effects;
}

/** The latest time for the next `tick` event. */
export function nextGossipDeadlineMs(state: GossipState): MonoMs {
  const { roster, config } = state;
  const reachable = roster.order.length > 0;
  const active = !hasLeft(state);
  return earliest(
    nextProbeDeadlineMs(state),
    state.suspicions.size > 0 ? state.suspicionDueMs : NEVER,
    nextForgetMs(roster, config.tombstoneMs),
    reachable && state.queue.byId.size > 0 ? state.nextGossipMs : NEVER,
    active && reachable ? earliest(state.nextProbeMs, state.nextExchangeMs) : NEVER,
    active && roster.tombstones.size > 0 ? state.nextReconnectMs : NEVER,
    active && state.join.pending.size > 0 ? state.join.nextMs : NEVER,
  );
}

/** All known members, by ID: this node, the live ones, and the remembered departed ones. Valid until the next step. */
export const members = (state: GossipState): readonly Member[] => allMembers(state.roster);

export const member = (state: GossipState, id: string): Member | undefined => state.roster.byId.get(id);

/** Alive and suspected members by ID, always including this node. Valid until the next step. */
export const liveMembers = (state: GossipState): readonly Member[] => liveOnes(state.roster);

/** The health of gossip on this node, for metrics and `doctor`. */
export const gossipHealth = (state: GossipState) => ({
  /** 0 means healthy. A value up to `awarenessMax` - 1 means that this node seems slow itself. */
  awareness: state.awareness,
  live: state.roster.order.length + 1,
  suspects: state.suspicions.size,
  /** The queued updates, and those that were dropped because the queue was full. */
  queued: state.queue.byId.size,
  queueDropped: state.queue.dropped,
  counters: { ...state.counters },
});

/** A small cluster notices a failed member within this time. After a longer pause, the view is doubtful for as long again. */
export const STALE_VIEW_MS = 45_000;

/**
 * A node that was paused, for example on a busy machine, finds that all of its deadlines have passed. It would suspect
 * all other members. So it extends its suspicions by the missed time, and reduces its own health score.
 */
function allowForStall({ state, ctx }: Turn): void {
  if (state.config.awarenessMax <= 1) return;
  const missedMs = ctx.nowMs - nextGossipDeadlineMs(state);
  if (missedMs <= state.config.probeTimeoutMs) return;
  state.counters.stalls++;
  if (missedMs > STALE_VIEW_MS) state.wokenMs = ctx.nowMs;
  adjustAwareness(state, 1);
  dropProbes(state);
  for (const suspicion of state.suspicions.values()) suspicion.startMs = after(suspicion.startMs, missedMs);
  state.suspicionDueMs = after(state.suspicionDueMs, missedMs);
}

/** Handles updates before probes, so that an answer can include their result, above all a refutation. */
function handleDatagram(turn: Turn, from: Address, messages: readonly Message[]): void {
  const { state } = turn;
  let outdated = false;
  for (const message of messages) {
    switch (message.type) {
      case 'alive':
        handleAlive(turn, message.member);
        break;
      case 'suspect':
      case 'dead':
        outdated ||= message.id === state.self.id && message.incarnation < state.self.incarnation;
        if (message.type === 'suspect') handleSuspect(turn, message);
        else handleDead(turn, message);
        break;
      case 'ack':
        handleAck(turn, message.seq, message.sender);
        break;
      case 'nack':
        handleNack(turn, message.seq, message.sender);
        break;
      case 'ping':
      case 'ping-req':
      case 'load':
        break;
    }
  }
  for (const message of messages) {
    if (message.type === 'ping') answerPing(turn, from, message, outdated);
    else if (message.type === 'ping-req') handlePingReq(turn, from, message);
  }
}

/** @param outdated the sender suspects an incarnation that this node has refuted, so it missed the refutation */
function answerPing(turn: Turn, from: Address, ping: Extract<Message, { type: 'ping' }>, outdated: boolean): void {
  const { state } = turn;
  if (ping.target !== state.self.id) {
    state.counters.misaddressed++;
    return;
  }
  const head: Message[] = [{ type: 'ack', seq: ping.seq, sender: state.self.id }];
  if (outdated) head.push({ type: 'alive', member: state.self });
  const against = accusationOf(turn, ping.sender);
  if (against !== null) head.push(against);
  send(turn, from, head);
}

/** Runs everything that is due. */
function runDue(turn: Turn): void {
  const { state, ctx } = turn;
  runProbes(turn);
  endSuspicions(turn);
  forgetDead(state.roster, state.config.tombstoneMs, ctx.nowMs);
  if (!hasLeft(state)) {
    runJoin(turn);
    startProbes(turn);
    runExchange(turn);
    runReconnect(turn);
  }
  if (state.nextGossipMs <= ctx.nowMs && state.queue.byId.size > 0) passOn(turn);
  // A task that had nothing to do is not overdue. Otherwise, it would look as if the node had been paused.
  state.nextProbeMs = notPast(state.nextProbeMs, ctx);
  state.nextGossipMs = notPast(state.nextGossipMs, ctx);
  state.nextExchangeMs = notPast(state.nextExchangeMs, ctx);
  state.nextReconnectMs = notPast(state.nextReconnectMs, ctx);
}

/** Sends queued updates to some live members. */
function passOn(turn: Turn): void {
  const { state, ctx } = turn;
  const peers = sample(state.roster, state.config.gossipFanout, ctx, () => true);
  for (const peer of peers) send(turn, peer.address, []);
  state.nextGossipMs = after(ctx.nowMs, state.config.gossipIntervalMs);
}

const notPast = (dueMs: MonoMs, ctx: Context): MonoMs => (dueMs < ctx.nowMs ? ctx.nowMs : dueMs);
