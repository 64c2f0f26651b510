import { randomInt } from '../rng.ts';
import { after, type Context, type MonoMs, NEVER } from '../time.ts';
import { encodedSize, MESSAGES_BUDGET } from './codec.ts';
import { exchangeIntervalMs, type GossipConfig, probeIntervalMs, retransmitLimit } from './config.ts';
import type { Address, Exchange, Member, Message } from './member.ts';
import { type BroadcastQueue, createQueue, enqueue, nextUpdates } from './queue.ts';
import { liveCount, Roster } from './roster.ts';
import type { Suspicion } from './suspicion.ts';

/** The gossip state of one node. `stepGossip` owns it and updates it in place. */
export class GossipState {
  self: Member;
  readonly config: GossipConfig;
  readonly roster: Roster;
  readonly queue: BroadcastQueue;
  /**
   * Local health awareness (Lifeguard, DSN 2018, section IV-A; memberlist awareness.go), from 0 (healthy) to
   * `awarenessMax` - 1. A node that misses answers or must refute suspicions may itself be slow. So it waits longer
   * before it suspects others.
   */
  awareness = 0;
  readonly suspicions = new Map<string, Suspicion>();
  /** Not later than the earliest deadline of a suspicion. */
  suspicionDueMs = NEVER;
  /** Probes in progress, by seq. */
  readonly probes = new Map<number, Probe>();
  /** Probes for other members, by the seq in the ping to the target. */
  readonly relays = new Map<number, Relay>();
  /** Newly suspected members to probe next. */
  readonly probeFirst: string[] = [];
  /** Random at the start, so that the node ignores answers to an earlier agent process. */
  nextSeq: number;
  nextProbeMs: MonoMs;
  nextGossipMs: MonoMs;
  nextExchangeMs: MonoMs;
  nextReconnectMs: MonoMs;
  /** Seeds that have not answered and are not known members yet. */
  readonly join = {
    pending: new Map<string, { readonly address: Address; tries: number }>(),
    nextMs: NEVER,
    rounds: 0,
  };
  /** Totals since the start. */
  readonly counters = {
    probes: 0,
    probeFailures: 0,
    indirectProbes: 0,
    /** Suspicions that this node raised. */
    accusations: 0,
    /** Suspicions about itself that this node refuted. */
    refutations: 0,
    /** Members that failed or left. */
    departures: 0,
    exchanges: 0,
    exchangeFailures: 0,
    /** Pings for another ID, because an address was reused. */
    misaddressed: 0,
    /** How often this node was paused for longer than a probe. */
    stalls: 0,
  };

  /** When this node last woke up from a pause in which a member could have failed unnoticed, or null if it never has. */
  wokenMs: MonoMs | null = null;

  constructor(self: Member, config: GossipConfig, { nowMs, rng }: Context) {
    const someTime = (withinMs: number): MonoMs => after(nowMs, randomInt(rng, withinMs));
    this.self = self;
    this.config = config;
    this.roster = new Roster(self);
    this.queue = createQueue(config.queueMax);
    this.nextSeq = randomInt(rng, 2 ** 31);
    this.nextProbeMs = someTime(probeIntervalMs(config, 1));
    this.nextGossipMs = nowMs;
    this.nextExchangeMs = someTime(exchangeIntervalMs(config, 1));
    this.nextReconnectMs = someTime(config.reconnectIntervalMs);
  }
}

export interface Probe {
  readonly target: string;
  readonly incarnation: number;
  /** When helpers are asked to probe. It has passed when `helpers` is set. */
  readonly indirectMs: MonoMs;
  readonly deadlineMs: MonoMs;
  helpers: readonly string[] | null;
  /** Helpers that reported that they have no answer either. */
  readonly nacks: Set<string>;
}

export interface Relay {
  readonly requester: Address;
  readonly requesterSeq: number;
  readonly target: string;
  readonly nackMs: MonoMs;
  readonly endMs: MonoMs;
  nacked: boolean;
}

export type GossipEffect =
  | { readonly type: 'datagram'; readonly to: Address; readonly messages: readonly Message[] }
  /** Connect, send, and report `exchange-answer` or `exchange-failed`. */
  | { readonly type: 'exchange'; readonly to: Address; readonly exchange: Exchange }
  | { readonly type: 'exchange-reply'; readonly connection: number; readonly exchange: Exchange }
  | { readonly type: 'member'; readonly change: MemberChange; readonly member: Member };

/** A member that fails after it announced its drain also gets `left`. */
export type MemberChange = 'joined' | 'updated' | 'suspected' | 'refuted' | 'died' | 'left';

/** The context of one step. */
export interface Turn {
  readonly state: GossipState;
  readonly ctx: Context;
  readonly effects: GossipEffect[];
}

/** Queues an update about a member. */
export function spread({ state }: Turn, id: string, message: Message, urgent = false): void {
  enqueue(state.queue, id, message, encodedSize(message), urgent);
}

/** Sends `head` with all queued updates that fit into the datagram. */
export function send({ state, effects }: Turn, to: Address, head: readonly Message[]): void {
  let budget = MESSAGES_BUDGET;
  for (const message of head) budget -= encodedSize(message);
  const updates = nextUpdates(state.queue, budget, retransmitLimit(state.config, liveCount(state.roster)));
  const messages = head.length === 0 ? updates : [...head, ...updates];
  if (messages.length > 0) effects.push({ type: 'datagram', to, messages });
}

/** A positive `delta` makes the health of this node worse, and a negative one makes it better. */
export function adjustAwareness(state: Pick<GossipState, 'awareness' | 'config'>, delta: number): void {
  state.awareness = Math.min(state.config.awarenessMax - 1, Math.max(0, state.awareness + delta));
}

/** Probe times grow linearly with the awareness. */
export const scaled = ({ awareness }: Pick<GossipState, 'awareness'>, durationMs: number): number =>
  durationMs * (awareness + 1);

export const hasLeft = (state: GossipState): boolean => state.self.status === 'left';
