import { after, earliest, type MonoMs, NEVER } from '../time.ts';
import { probeIntervalMs } from './config.ts';
import type { Address, Member, Message } from './member.ts';
import { liveCount, nextInRound, sample } from './roster.ts';
import { adjustAwareness, type GossipState, type Probe, scaled, send, type Turn } from './state.ts';
import { accusationOf, handleSuspect } from './updates.ts';

/**
 * Probes members (SWIM, DSN 2002, section 3.1, with the additions of Lifeguard):
 *
 *     ping -> ack: healthy
 *          -> no ack by probeTimeout: ping-req to helpers in other zones and pools
 *               -> ack through a helper: healthy
 *               -> no ack by probeDeadline: suspected; if helpers sent no nack either, this node itself may be slow
 *
 * The ping to a suspected member contains the suspicion, so that the member can refute it (buddy notification).
 */

/** With more probes in progress than this, suspected members wait for their regular probe. */
const PROBES_MAX = 16;
/**
 * Maximum number of probes for other members. Further requests are ignored, because the requester has other helpers.
 */
const RELAYS_MAX = 256;
/** A helper sends a nack after this share of the timeout (Lifeguard, section IV-A), so that it arrives in time. */
const NACK_SHARE = 0.8;

export function runProbes(turn: Turn): void {
  for (const [seq, probe] of turn.state.probes) {
    if (probe.deadlineMs <= turn.ctx.nowMs) failProbe(turn, seq, probe);
    else if (probe.helpers === null && probe.indirectMs <= turn.ctx.nowMs) requestHelp(turn, seq, probe);
  }
  runRelays(turn);
}

/** Starts the next probe of the round when it is due, and immediately probes newly suspected members. */
export function startProbes(turn: Turn): void {
  const { state, ctx } = turn;
  while (state.probeFirst.length > 0 && state.probes.size < PROBES_MAX) {
    const suspected = state.roster.byId.get(state.probeFirst.shift() ?? '');
    if (suspected?.status === 'suspect') startProbe(turn, suspected);
  }
  if (state.nextProbeMs > ctx.nowMs || state.roster.order.length === 0) return;
  const intervalMs = probeIntervalMs(state.config, liveCount(state.roster));
  state.nextProbeMs = after(ctx.nowMs, scaled(state, intervalMs));
  const target = nextInRound(state.roster, ctx);
  if (target !== null) startProbe(turn, target);
}

function startProbe(turn: Turn, target: Member): void {
  const { state, ctx } = turn;
  const { config } = state;
  const seq = takeSeq(state);
  state.counters.probes++;
  state.probes.set(seq, {
    target: target.id,
    incarnation: target.incarnation,
    indirectMs: after(ctx.nowMs, scaled(state, config.probeTimeoutMs)),
    deadlineMs: after(ctx.nowMs, scaled(state, config.probeDeadlineMs)),
    helpers: null,
    nacks: new Set(),
  });
  sendPing(turn, seq, target.id, target.address);
}

function sendPing(turn: Turn, seq: number, target: string, to: Address): void {
  const ping: Message = { type: 'ping', seq, sender: turn.state.self.id, target };
  const against = accusationOf(turn, target);
  send(turn, to, against === null ? [ping] : [ping, against]);
}

export function handleAck(turn: Turn, seq: number, sender: string): void {
  const { state } = turn;
  const probe = state.probes.get(seq);
  if (probe !== undefined && probe.target === sender) {
    state.probes.delete(seq);
    adjustAwareness(state, -1);
    return;
  }
  const relay = state.relays.get(seq);
  if (relay === undefined || relay.target !== sender) return;
  state.relays.delete(seq);
  send(turn, relay.requester, [{ type: 'ack', seq: relay.requesterSeq, sender }]);
}

export function handleNack({ state }: Turn, seq: number, sender: string): void {
  const probe = state.probes.get(seq);
  if (probe?.helpers?.includes(sender)) probe.nacks.add(sender);
}

export function handlePingReq(turn: Turn, from: Address, update: Extract<Message, { type: 'ping-req' }>): void {
  const { state, ctx } = turn;
  if (state.relays.size >= RELAYS_MAX) return;
  const seq = takeSeq(state);
  state.relays.set(seq, {
    requester: from,
    requesterSeq: update.seq,
    target: update.target,
    nackMs: after(ctx.nowMs, Math.round(state.config.probeTimeoutMs * NACK_SHARE)),
    endMs: after(ctx.nowMs, state.config.probeDeadlineMs),
    nacked: false,
  });
  sendPing(turn, seq, update.target, update.targetAddress);
}

export function nextProbeDeadlineMs(state: GossipState): MonoMs {
  let next = NEVER;
  for (const probe of state.probes.values()) {
    next = earliest(next, probe.helpers === null ? probe.indirectMs : probe.deadlineMs);
  }
  for (const relay of state.relays.values()) next = earliest(next, relay.nacked ? relay.endMs : relay.nackMs);
  return next;
}

/** Drops the probes in progress. This node was paused, so it does not know which members failed to answer. */
export function dropProbes(state: GossipState): void {
  state.probes.clear();
  state.relays.clear();
}

function requestHelp(turn: Turn, seq: number, probe: Probe): void {
  const { state } = turn;
  const target = state.roster.byId.get(probe.target);
  const helpers = target === undefined ? [] : pickHelpers(turn, target);
  probe.helpers = helpers.map((helper) => helper.id);
  if (target === undefined) return;
  state.counters.indirectProbes += helpers.length;
  for (const helper of helpers) {
    const sender = state.self.id;
    send(turn, helper.address, [{ type: 'ping-req', seq, sender, target: target.id, targetAddress: target.address }]);
  }
}

/** Selects alive helpers in different zones, then in different pools, so that one problem does not affect them all. */
function pickHelpers(turn: Turn, target: Member): readonly Member[] {
  const { state, ctx } = turn;
  const count = state.config.indirectProbes;
  const able = (m: Member): boolean => m.status === 'alive' && m.id !== target.id;
  const candidates = [...sample(state.roster, count * 4, ctx, able)];
  const chosen: Member[] = [];
  const zones = new Set<string>();
  const pools = new Set<string>();
  while (chosen.length < count && candidates.length > 0) {
    const pool = (m: Member): string => `${m.meta.zone}/${m.meta.instanceType}`;
    let at = candidates.findIndex((m) => !zones.has(m.meta.zone));
    if (at < 0) at = candidates.findIndex((m) => !pools.has(pool(m)));
    const [helper] = candidates.splice(Math.max(0, at), 1);
    if (helper === undefined) break;
    chosen.push(helper);
    zones.add(helper.meta.zone);
    pools.add(pool(helper));
  }
  return chosen;
}

function failProbe(turn: Turn, seq: number, probe: Probe): void {
  const { state } = turn;
  state.probes.delete(seq);
  const target = state.roster.byId.get(probe.target);
  if (target === undefined || target.incarnation !== probe.incarnation || target.status === 'dead') return;
  if (target.status === 'left') return;
  state.counters.probeFailures++;
  // As in memberlist: if helpers owe a nack, only missing nacks reduce the health score of this node.
  const helpers = probe.helpers ?? [];
  adjustAwareness(state, helpers.length === 0 ? 1 : helpers.length - probe.nacks.size);
  if (target.status === 'alive') state.counters.accusations++;
  const accuser = state.self.id;
  handleSuspect(turn, { type: 'suspect', id: target.id, incarnation: target.incarnation, accuser });
}

function runRelays(turn: Turn): void {
  const { state, ctx } = turn;
  for (const [seq, relay] of state.relays) {
    if (relay.endMs <= ctx.nowMs) state.relays.delete(seq);
    else if (!relay.nacked && relay.nackMs <= ctx.nowMs) {
      relay.nacked = true;
      send(turn, relay.requester, [{ type: 'nack', seq: relay.requesterSeq, sender: state.self.id }]);
    }
  }
}

/** Stays below 2^40, so that it is always a safe integer. */
function takeSeq(state: GossipState): number {
  const seq = state.nextSeq;
  state.nextSeq = (seq + 1) % 2 ** 40;
  return seq;
}
