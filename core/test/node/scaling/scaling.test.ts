import { describe, expect, it } from 'vitest';
import type { Outcome, StoredText } from '../../../cloud/calls.ts';
import { parseSize, type SizeRecord, sizeText } from '../../../scaling/size.ts';
import type { ScalingSpec } from '../../../spec/spec.ts';
import { DEFAULT_TASKS } from '../../../spec/workloads.ts';
import { monoMs, wallMs } from '../../../time.ts';
import { EPOCH_MS, failure, memberOf, slotLaunchOf, specOf } from '../../fixtures.ts';
import { drain, Host, type OpenCall, servingHost } from '../host.ts';

const scaling: ScalingSpec = {
  min: 0,
  max: 20,
  targets: [{ metric: 'concurrency', perNode: 10 }],
  scaleOutCooldownMs: 0,
  scaleInCooldownMs: 60_000,
  overprovision: 0,
  schedule: [],
};

const stored = (desired: number, revision = 1): Outcome<'readSize'> & { readonly ok: true } => {
  const change = { cause: 'limits', load: null, headroom: 0, from: desired, atMs: wallMs(0), by: 'i-9' } as const;
  const text = sizeText({ revision, desired, removedSlots: [], specVersion: 1, change });
  return { ok: true, value: { text, etag: `"${revision}"`, changedMs: wallMs(0) } satisfies StoredText };
};

/** The record in the open write. */
function written(host: Host): { readonly record: SizeRecord; readonly etag: string | null } | null {
  const call = host.asked('writeSize')[0]?.call;
  const parsed = call?.op === 'writeSize' ? parseSize(call.body) : null;
  return call?.op === 'writeSize' && parsed?.ok ? { record: parsed.value, etag: call.etag } : null;
}

/** A node in slot 0, which decides about the size. */
function decider(change: Partial<ScalingSpec> = {}, desired = 3): Host {
  const host = new Host({ slotLaunch: slotLaunchOf(0), spec: specOf({ scaling: { ...scaling, ...change } }) });
  host.serve();
  for (const slot of [1, 2].filter((candidate) => candidate < desired))
    host.receive(memberOf(`i-${slot}`, { slotLaunch: slotLaunchOf(slot) }));
  host.answer('readSize', stored(desired));
  return host;
}

/** One second later, every node has this number of requests in flight. */
function second(host: Host, inFlight: number): void {
  for (const sender of ['i-1', 'i-2']) {
    const load = { type: 'load', sender, specVersion: 1, running: 0, values: [inFlight] } as const;
    host.step({ type: 'datagram', from: { host: '10.0.0.1', port: 7946 }, messages: [load] });
  }
  host.now += 1_000;
  host.health('healthy', inFlight);
}

describe('a node of a cluster that scales', () => {
  it('sends its load to the node in the lowest slot', () => {
    const host = servingHost({ spec: specOf({ scaling }) });
    host.answer('readSize', stored(3));
    host.now += 1_000;
    host.health('healthy', 7);
    const sent = host.effects.flatMap((effect) =>
      effect.type === 'datagram'
        ? effect.messages.flatMap((message) => (message.type === 'load' ? { to: effect.to.host, ...message } : []))
        : [],
    );
    expect(sent.at(-1)).toMatchObject({ to: '10.0.0.1', sender: 'i-5', values: [7] });
  });

  it('writes the size that the load needs, on condition that the record has not changed', () => {
    const host = decider();
    second(host, 20);
    expect(written(host)).toMatchObject({
      etag: '"1"',
      record: { revision: 2, desired: 6, change: { from: 3, load: 60 } },
    });
    host.answer('writeSize', { ok: true, value: { etag: '"2"' } });
    expect(host.state.spec.desired).toBe(6);
    expect(host.state.meta.sizeRevision).toBe(2);
  });

  it('writes the size that the limits of a newer spec require, so that it stays when they change again', () => {
    const host = decider();
    const { spec } = host.state;
    host.state.spec = { ...spec, desired: 8, scaling: { ...scaling, min: 8 } };
    second(host, 5);
    expect(written(host)?.record).toMatchObject({ desired: 8, change: { cause: 'limits', from: 3 } });
  });

  it('keeps the fixed size of the cluster when it starts to scale again', () => {
    const host = servingHost({ slotLaunch: slotLaunchOf(4), spec: specOf({ desired: 5 }) });
    const answer = ({ call }: OpenCall): Outcome | null => {
      if (call.op === 'readSize') return stored(1, 7);
      return call.op === 'readSpec' ? { ok: true, value: JSON.stringify({ ...host.spec, version: 2, scaling }) } : null;
    };
    host.pass(10_000, answer);
    expect(host.calls('readSize').length).toBeGreaterThan(0);
    expect([host.state.spec.desired, host.state.leaving]).toEqual([5, null]);
  });

  it('reads the record again when another node wrote first, or when the reply is lost', () => {
    for (const kind of ['conflict', 'unknown'] as const) {
      const host = decider();
      second(host, 20);
      host.answer('writeSize', failure(kind));
      host.now += 1_000;
      host.step();
      expect(written(host)).toBeNull();
      host.answer('readSize', stored(9, 2));
      expect(host.state.spec.desired).toBe(9);
    }
  });

  it('reads the record when a peer reports a newer revision', () => {
    const host = decider();
    host.receive(memberOf('i-1', { slotLaunch: slotLaunchOf(1), sizeRevision: 5 }, { incarnation: 2e12 }));
    host.now += 600;
    host.step();
    host.answer('readSize', stored(4, 5));
    expect(host.state.spec.desired).toBe(4);
  });

  it('stays in a slot beyond the first size until it has read the record', () => {
    const host = servingHost({ slotLaunch: slotLaunchOf(4), spec: specOf({ scaling }) });
    host.receive(memberOf('i-3', { slotLaunch: slotLaunchOf(1) }));
    host.step();
    expect(host.state.leaving).toBeNull();
    host.answer('readSize', stored(3));
    host.step();
    expect(host.state.leaving?.cause).toBe('scale-in');
  });

  it('does not remove the last nodes before it has read the queue after the record', () => {
    const targets = [{ metric: 'tasks', perNode: 4 }] as const;
    const host = decider({ targets, scaleInCooldownMs: 0 }, 1);
    const readQueue = (seenMs: number): void => {
      host.now += 1_000;
      const openTasks = { count: 0, seenMs: monoMs(seenMs) };
      host.step({ type: 'usage', cpuPercent: null, gpuPercent: null, openTasks });
    };
    readQueue(-1);
    expect(written(host)).toBeNull();
    readQueue(host.now);
    expect(written(host)?.record).toMatchObject({ desired: 0, change: { cause: 'tasks', load: 0 } });
  });

  it('does not write the same plan for its tasks again', () => {
    const host = decider({ targets: [{ metric: 'tasks', perNode: 1 }] }, 1);
    const { spec } = host.state;
    const tasks = { ...DEFAULT_TASKS, kind: 'tasks', name: 'tasks' };
    host.state.spec = { ...spec, workloads: [...spec.workloads, tasks as never] };
    const nodeCapacity = { cpus: 2, memoryMiB: 4_096, gpus: 0, gpuMemoryMiB: 0 };
    const need = { ...nodeCapacity, cpus: 1 };
    const survey = (waiting: (typeof need)[]): void => {
      host.now += 1_000;
      const demand = { waiting, running: [{ need, node: host.state.identity.id, isMovable: true }], nodeCapacity };
      const openTasks = { count: 1 + waiting.length, seenMs: monoMs(host.now), demand };
      host.step({ type: 'usage', cpuPercent: null, gpuPercent: null, openTasks });
    };
    survey([]);
    survey([]);
    expect(written(host)).toBeNull();
    survey([need]);
    expect(written(host)?.record.desired).toBe(2);
  });

  it('writes nothing while the size stays the same, and reads the record as rarely as the spec', () => {
    const host = decider();
    for (let i = 0; i < 60; i++) second(host, 9);
    expect(host.calls('writeSize')).toEqual([]);
    expect(host.calls('readSize').length).toBeLessThanOrEqual(1 + host.now / host.state.timings.specPollMs);
  });

  it('writes the measured load into its tag when the load has changed', () => {
    const host = decider();
    const tags = (): unknown[] =>
      host.calls('tagNode').flatMap((call) => (call.op === 'tagNode' ? (call.tags['synkti:load'] ?? []) : []));
    const pass = (seconds: number, inFlight: number): void => {
      for (let i = 0; i < seconds; i++) {
        second(host, inFlight);
        for (const call of host.asked('tagNode')) host.reply(call, { ok: true, value: null });
      }
    };
    pass(5, 8);
    const first = ['', 'concurrency=8'];
    expect(tags()).toEqual(first);
    pass(130, 8.4);
    expect(tags()).toEqual(first);
    // Each change of a tag can cost money. A large change waits for 5 intervals after the last one, a small one for 15.
    const interval = host.state.timings.tagIntervalMs / 1_000;
    const writesIn = (intervals: number, inFlight: number): number => {
      const before = tags().length;
      pass(intervals * interval, inFlight);
      return tags().length - before;
    };
    expect(writesIn(1, 0)).toBe(1);
    expect([writesIn(3, 0), writesIn(3, 0)]).toEqual([0, 1]);
    expect([writesIn(12, 2), writesIn(3, 2)]).toEqual([0, 1]);
    expect(tags().at(-1)).toBe('concurrency=2');
  });

  it('does not shrink a paused cluster', () => {
    for (const paused of [true, false]) {
      const host = decider({ scaleInCooldownMs: 0 });
      host.state.spec = { ...host.state.spec, policy: { ...host.state.spec.policy, paused } };
      second(host, 1);
      expect(written(host)?.record.desired).toBe(paused ? undefined : 1);
    }
  });
});

describe('an interrupted node whose replacement leaves because of a scale-in', () => {
  function launchesAfterScaleIn(sizeAfterwards: number): number[] {
    const host = servingHost({ spec: specOf({ scaling }) });
    host.answer('readSize', stored(3));
    host.interrupt(600_000);
    drain(host, 100_000, { readSize: stored(3) });
    const slotLaunch = slotLaunchOf(1, 5);
    host.receive(memberOf('i-new', { slotLaunch, sizeRevision: 1 }));
    drain(host, 1_000, { readSize: stored(3) });
    const leaving = { cause: 'scale-in', deadlineMs: wallMs(EPOCH_MS + 900_000) } as const;
    host.receive(memberOf('i-new', { slotLaunch, sizeRevision: 2, leaving }, { incarnation: EPOCH_MS + 1 }));
    // S3 answers everything else before it returns the size.
    host.pass(2_000, ({ call }) => (call.op === 'readSlotRecord' ? { ok: true, value: null } : null));
    drain(host, 5_000, { readSize: stored(sizeAfterwards, 2) });
    const launches = host.calls('launch');
    return [...new Set(launches.flatMap((call) => (call.op === 'launch' ? call.request.slotLaunch.generation : [])))];
  }

  it('launches no further node', () => expect(launchesAfterScaleIn(1)).toEqual([5]));

  it('launches another node if the cluster has grown again', () => expect(launchesAfterScaleIn(3)).toEqual([5, 6]));
});
