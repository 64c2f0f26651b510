/** A workload that must never run twice, as one controller handles it. test/dst/stories/singletons.txt runs whole clusters. */
import { describe, expect, it } from 'vitest';
import type { InstanceState, NodeCall, Outcome } from '../../../cloud/calls.ts';
import type { Meta, WorkloadHealth } from '../../../gossip/member.ts';
import { revisionOf } from '../../../spec/revision.ts';
import type { ProcessWorkload } from '../../../spec/spec.ts';
import { wallMs } from '../../../time.ts';
import { EPOCH_MS, memberOf, nodeViewOf, slotLaunchOf, specOf } from '../../fixtures.ts';
import { Host, SELF } from '../host.ts';

const [api] = specOf().workloads as [ProcessWorkload];
const SOLO = { ...api, name: 'solo', port: null, health: null, targetGroupArns: [], replicas: 1, singleton: true };
const SPEC = specOf({ workloads: [SOLO] });
const failure = (kind: 'conflict' | 'unknown'): Outcome => ({ ok: false, error: { kind, code: kind, message: '' } });

/** A node with a lock in S3, whose holder EC2 describes. */
class LockedHost extends Host {
  lock: { text: string; etag: string; changedMs: ReturnType<typeof wallMs> } | null = null;
  holderState: InstanceState | null = 'running';
  /** Writes take effect, but their responses are lost. */
  losesReplies = false;
  /** Writes fail without an effect. */
  refusesWrites = false;

  constructor(holder: string | null = null, ageMs = 0) {
    super({ spec: SPEC });
    if (holder !== null)
      this.lock = { text: JSON.stringify({ holder }), etag: '0', changedMs: wallMs(EPOCH_MS - ageMs) };
    this.step();
    this.answer('findNodes', { ok: true, value: [] });
  }

  get holder(): string | null {
    return JSON.parse(this.lock?.text ?? '{}').holder ?? null;
  }

  get starts(): number {
    return this.done('start-workload').length;
  }

  live(ms: number): void {
    this.pass(ms, ({ call }) => this.#carryOut(call));
  }

  say(health: WorkloadHealth): void {
    this.step({ type: 'workload', name: 'solo', status: { health, inFlight: 0 } });
  }

  /** Reports the replacement of this node. */
  meet(meta: Partial<Meta>): void {
    const record = { slotLaunch: slotLaunchOf(1, 5), revision: revisionOf(SPEC.launch, this.state.spec), ...meta };
    this.receive(memberOf('i-9', record, { incarnation: EPOCH_MS + this.state.stepNumber }));
  }

  #carryOut(call: NodeCall): Outcome | null {
    if (call.op === 'readLock') return { ok: true, value: this.lock };
    if (call.op === 'describeNode') {
      const state = this.holderState;
      return { ok: true, value: state === null ? null : nodeViewOf(call.instanceId, null, { state }) };
    }
    if (call.op !== 'writeLock') return null;
    if (this.refusesWrites) return failure('unknown');
    if (call.etag !== (this.lock?.etag ?? null)) return failure('conflict');
    this.lock = { text: call.body, etag: call.body, changedMs: wallMs(EPOCH_MS + this.now) };
    return this.losesReplies ? failure('unknown') : { ok: true, value: { etag: call.body } };
  }
}

function runningHost(): LockedHost {
  const host = new LockedHost();
  host.live(3_000);
  host.say('healthy');
  expect([host.holder, host.starts]).toEqual([SELF, 1]);
  return host;
}

describe('a singleton', () => {
  it('starts only after a write of the lock that S3 has confirmed', () => {
    const host = new LockedHost();
    host.losesReplies = true;
    host.live(5_000);
    expect([host.holder, host.starts]).toEqual([SELF, 0]);
    host.losesReplies = false;
    host.live(2_000);
    expect(host.starts).toBe(1);
  });

  it('needs no calls while it runs', () => {
    const host = runningHost();
    const before = [host.calls('readLock').length, host.calls('writeLock').length];
    host.live(20_000);
    expect([host.calls('readLock').length, host.calls('writeLock').length]).toEqual(before);
  });

  it('does not start while an unreachable holder may still run it', () => {
    const host = new LockedHost('i-1');
    for (const state of ['running', null, 'shutting-down'] as const) {
      host.holderState = state;
      host.live(5_000);
      expect([host.holder, host.starts]).toEqual(['i-1', 0]);
    }
    expect(host.effects.filter((e) => e.type === 'log' && e.code === 'singleton-waiting')).toHaveLength(1);
    host.holderState = 'terminated';
    host.live(3_000);
    expect([host.holder, host.starts]).toEqual([SELF, 1]);
  });

  it('takes an old lock of an instance that EC2 has forgotten', () => {
    const host = new LockedHost('i-1', 7_200_000);
    host.holderState = null;
    host.live(4_000);
    expect([host.holder, host.starts]).toEqual([SELF, 1]);
  });

  it('takes the lock of a stopped holder', () => {
    const host = new LockedHost('i-1', 60_000);
    host.holderState = 'stopped';
    host.live(4_000);
    expect([host.holder, host.starts]).toEqual([SELF, 1]);
  });

  it.each([
    ['running', 20_000],
    // EC2 lags behind.
    ['stopped', 5_000],
  ] as const)('leaves the lock to a stopped holder that has started again, and that EC2 lists as %s', (state, ms) => {
    const host = new LockedHost('i-1', 60_000);
    host.holderState = 'stopped';
    host.refusesWrites = true;
    host.live(5_000);
    host.lock = { text: JSON.stringify({ holder: 'i-1' }), etag: '1', changedMs: wallMs(EPOCH_MS + host.now) };
    host.holderState = state;
    host.refusesWrites = false;
    host.live(ms);
    expect([host.holder, host.starts]).toEqual(['i-1', 0]);
  });

  it('keeps the lock of a crashed agent in a drain, because its container may still run', () => {
    const host = new LockedHost(SELF);
    host.interrupt(120_000);
    host.live(10_000);
    expect([host.holder, host.starts]).toEqual([SELF, 0]);
  });

  it('keeps its lock in a drain until it has stopped', () => {
    const host = runningHost();
    host.interrupt(120_000);
    host.live(10_000);
    expect([host.holder, host.done('stop-workload').length]).toEqual([SELF, 1]);
    host.say('stopped');
    host.live(100);
    expect(host.holder).toBeNull();
  });

  it('starts again on its node after a crash of the agent, even if the layout prefers another', () => {
    const host = new LockedHost(SELF);
    host.meet({ workload: 'starting' });
    host.live(1_500);
    expect([host.holder, host.starts]).toEqual([SELF, 1]);
  });

  it('moves to the first healthy node of a new version, although that has another slot', () => {
    const host = runningHost();
    host.state.spec = { ...SPEC, version: 2, workloads: [{ ...SOLO, environment: { VERSION: '2' } }] };
    for (let i = 0; i < 8; i++) {
      host.meet({ workload: 'healthy', slotLaunch: slotLaunchOf(0, 5) });
      host.live(500);
    }
    expect(host.done('stop-workload')).toHaveLength(1);
  });

  it('stops for a healthy node of a new version, and its node stays in case that version fails', () => {
    const host = runningHost();
    host.state.spec = { ...SPEC, version: 2, workloads: [{ ...SOLO, environment: { VERSION: '2' } }] };
    const keepUp = (meta: Partial<Meta>, seconds: number): void => {
      for (let i = 0; i < 2 * seconds; i++) {
        host.meet(meta);
        host.live(500);
      }
    };
    keepUp({ workload: 'starting' }, 3);
    expect(host.done('stop-workload')).toEqual([]);
    keepUp({ workload: 'healthy' }, 1);
    expect(host.done('stop-workload')).toHaveLength(1);
    host.say('stopped');
    keepUp({ workload: 'healthy' }, 5);
    expect([host.holder, host.state.leaving]).toEqual([null, null]);
    const serving = { workload: 'healthy', runningReplicas: 1, healthyReplicas: 1 } as const;
    keepUp(serving, 9);
    expect(host.state.leaving).toBeNull();
    keepUp(serving, 2);
    expect(host.state.leaving?.cause).toBe('superseded');
  });
});
