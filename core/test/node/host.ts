/** A host for one node in unit tests. It sends events, records the effects, and responds to calls. */
import type { NodeCall, NodeCalls, NodeView, Outcome } from '../../cloud/calls.ts';
import type { SlotLaunch } from '../../cloud/slot-generation.ts';
import type { Member, WorkloadHealth } from '../../gossip/member.ts';
import type { Signal } from '../../interruption/signals.ts';
import { createNode, nextDeadlineMs, stepNode } from '../../node/node.ts';
import type { NodeEffect, NodeEvent } from '../../node/port.ts';
import type { NodeIdentity, NodeState } from '../../node/state.ts';
import type { ReleaseRecord } from '../../release/record.ts';
import { seededRng } from '../../rng.ts';
import type { Spec } from '../../spec/spec.ts';
import { at, EPOCH_MS, memberOf, nodeViewOf, slotLaunchOf, specOf } from '../fixtures.ts';

export interface OpenCall {
  readonly id: number;
  readonly call: NodeCall;
}

interface HostOptions {
  readonly slotLaunch?: SlotLaunch;
  readonly spec?: Spec;
  readonly keepInstance?: boolean;
  readonly seed?: number;
  /** If true, the test responds to the calls that prove a version. By default, they get no response. */
  readonly proves?: boolean;
  readonly release?: ReleaseRecord;
  readonly trial?: string;
}

export const SELF = 'i-5';

const PROOF_OPS: readonly string[] = ['readRelease', 'writeRelease', 'readTargetHealth'];

export class Host {
  state: NodeState;
  now = 0;
  /** All effects, in order. */
  readonly effects: NodeEffect[] = [];
  /** The calls that wait for a response. */
  readonly open: OpenCall[] = [];
  readonly spec: Spec;
  readonly #rng;
  readonly #proves: boolean;

  constructor(options: HostOptions = {}) {
    const { slotLaunch = slotLaunchOf(1, 4), spec = specOf(), keepInstance = false, seed = 1 } = options;
    const { proves = false, release = null, trial = null } = options;
    this.#proves = proves;
    this.spec = spec;
    this.#rng = seededRng(seed);
    const identity: NodeIdentity = {
      id: SELF,
      address: { host: '10.0.0.5', port: 7946 },
      slotLaunch,
      templateVersion: spec.launch.templateVersion,
      templateDigest: spec.launch.templateDigest ?? null,
      trial,
      zone: 'us-east-1a',
      subnetId: 'subnet-a',
      instanceType: 'm7g.large',
      lifecycle: 'spot',
      freeMemoryMiB: 1_024,
      freeGpuMemoryMiB: 0,
    };
    this.state = createNode({ identity, spec, keepInstance, release }, at(0, this.#rng));
  }

  /** Sends one event at the current time and returns the effects of this step. */
  step(event: NodeEvent = { type: 'tick' }): readonly NodeEffect[] {
    const { state, effects } = stepNode(this.state, event, at(this.now, this.#rng));
    this.state = state;
    this.effects.push(...effects);
    for (const effect of effects) {
      if (effect.type !== 'call' || (PROOF_OPS.includes(effect.call.op) && !this.#proves)) continue;
      this.open.push({ id: effect.id, call: effect.call });
    }
    return effects;
  }

  nextMs(): number {
    return nextDeadlineMs(this.state);
  }

  /** Advances the time, with a tick at each deadline. Calls get a response only from `answer`. */
  pass(ms: number, answer: (call: OpenCall) => Outcome | null = () => null): void {
    const until = this.now + ms;
    for (let i = 0; i < 20_000 && this.now < until; i++) {
      this.now = Math.min(until, Math.max(this.now + 1, this.nextMs()));
      this.step();
      for (const call of [...this.open]) {
        const outcome = answer(call);
        if (outcome !== null) this.reply(call, outcome);
      }
    }
  }

  asked<Op extends keyof NodeCalls>(op: Op): OpenCall[] {
    return this.open.filter(({ call }) => call.op === op);
  }

  /** Answers the oldest open call of this kind. */
  answer<Op extends keyof NodeCalls>(op: Op, outcome: Outcome<Op>): readonly NodeEffect[] {
    const call = this.asked(op)[0];
    if (call === undefined)
      throw new Error(`There is no open call of ${op}. Open calls: ${this.open.map((c) => c.call.op).join(', ')}`);
    return this.reply(call, outcome);
  }

  reply(call: OpenCall, outcome: Outcome): readonly NodeEffect[] {
    const index = this.open.indexOf(call);
    if (index >= 0) this.open.splice(index, 1);
    const effects = this.step({ type: 'outcome', id: call.id, outcome });
    // The claim that follows succeeds, and the count after it finds room.
    const isCounting = [...this.state.provisionings.values()].some(({ stage }) => stage === 'count');
    const count = isCounting && call.call.op === 'writeSlotRecord' ? this.asked('findNodes').at(-1) : undefined;
    if (count !== undefined) return [...effects, ...this.reply(count, { ok: true, value: [] })];
    const claim = this.asked('writeSlotRecord').find(
      ({ call: { op, ...write } }) => op === 'writeSlotRecord' && 'claim' in write,
    );
    return claim === undefined ? effects : [...effects, ...this.reply(claim, { ok: true, value: { etag: 'e' } })];
  }

  /** Runs the node from its first check of EC2 until it serves and is registered. */
  serve(others: readonly NodeView[] = []): void {
    this.step();
    this.answer('findNodes', { ok: true, value: [nodeViewOf(SELF, this.state.identity.slotLaunch), ...others] });
    this.health('healthy');
    while (this.asked('registerTarget').length > 0) this.answer('registerTarget', { ok: true, value: null });
    if (this.asked('tagNode').length > 0) this.answer('tagNode', { ok: true, value: null });
  }

  health(health: WorkloadHealth, inFlight: number | null = 0): readonly NodeEffect[] {
    return this.step({ type: 'workload', name: 'api', status: { health, inFlight } });
  }

  imds(signal: Signal, status: number, body: string): readonly NodeEffect[] {
    return this.step({ type: 'imds', signal, status, body });
  }

  interrupt(inMs: number, action = 'terminate'): readonly NodeEffect[] {
    const time = new Date(EPOCH_MS + this.now + inMs).toISOString();
    return this.imds('interruption', 200, JSON.stringify({ action, time }));
  }

  /** Receives the record of another node. */
  receive(member: Member): readonly NodeEffect[] {
    return this.step({ type: 'datagram', from: member.address, messages: [{ type: 'alive', member }] });
  }

  done(type: NodeEffect['type']): NodeEffect[] {
    return this.effects.filter((effect) => effect.type === type);
  }

  /**
   * The values that the node wrote to a tag, without the first write, which clears all tags together with the state.
   */
  tagValues(tag: string): string[] {
    return this.calls('tagNode').flatMap((call) => {
      const text = call.op === 'tagNode' && call.tags['synkti:state'] === undefined ? call.tags[tag] : undefined;
      return text === undefined ? [] : [text];
    });
  }

  calls(op: keyof NodeCalls): NodeCall[] {
    return this.effects.flatMap((effect) => (effect.type === 'call' && effect.call.op === op ? [effect.call] : []));
  }
}

/** Peers in the other slots, so that no slot is empty. */
export function peers(): Member[] {
  return [
    memberOf('i-1', { slotLaunch: slotLaunchOf(0) }, { address: { host: '10.0.0.1', port: 7946 } }),
    memberOf('i-2', { slotLaunch: slotLaunchOf(2) }, { address: { host: '10.0.0.2', port: 7946 } }),
  ];
}

/** A node that serves, with its peers. */
export function servingHost(options: HostOptions = {}): Host {
  const host = new Host(options);
  host.serve();
  for (const peer of peers()) host.receive(peer);
  return host;
}

type Answers = Partial<Record<keyof NodeCalls, Outcome | (() => Outcome)>>;

/** Answers all calls successfully, except for those in `change`, and reports an idle workload. */
export function drain(host: Host, ms: number, change: Answers = {}): void {
  const until = host.now + ms;
  while (host.now < until && host.state.phase !== 'gone') {
    host.pass(250, ({ call }) => {
      const special = change[call.op];
      if (special !== undefined) return typeof special === 'function' ? special() : special;
      if (call.op === 'launch') return { ok: true, value: { instanceIds: ['i-new'], errors: [] } };
      if (call.op === 'findNodes') return { ok: true, value: [nodeViewOf('i-new', slotLaunchOf(1, 5))] };
      if (call.op === 'writeSlotRecord') return { ok: true, value: { etag: 'e' } };
      if (call.op === 'readSpec') return { ok: true, value: JSON.stringify(host.spec) };
      return { ok: true, value: null };
    });
    const running = host.done('start-workload').length > host.done('stop-workload').length;
    host.health(running ? 'healthy' : 'stopped', 0);
  }
}
