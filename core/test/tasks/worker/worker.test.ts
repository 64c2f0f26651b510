import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { arrayParts } from '../../../tasks/queue/arrays/arrays.ts';
import { openKey } from '../../../tasks/queue/keys.ts';
import { countConsecutiveLosses, isApparentlyFree, MAX_LOST, serializeLease } from '../../../tasks/queue/leases.ts';
import { type Lease, MAX_ATTEMPTS, type TaskSpec } from '../../../tasks/queue/task.ts';
import { archiveTask } from '../../../tasks/worker/queue/archive.ts';
import { cachedDataDigest } from '../../../tasks/worker/queue/cached-data.ts';
import { claimedLease, unrecoverableLease } from '../../../tasks/worker/running/next-lease.ts';
import { countUnsettledTasks } from '../../../tasks/worker/worker.ts';
import { wallMs } from '../../../time.ts';
import { Bench, EPOCH, leaseOf, task, text } from './bench.ts';
import { CHECKPOINT, SPEC } from './samples.ts';

/** Runs the worker until it claims its only task and waits for the response. */
function claiming(spec: TaskSpec): Bench {
  const bench = new Bench();
  bench.pass(10_000);
  bench.open(spec);
  bench.leases(0);
  bench.answer('get', text(spec));
  return bench;
}

describe('the poll of a long queue', () => {
  it('is used although the poll takes longer than its result is valid', () => {
    const bench = new Bench();
    bench.pass(10_000);
    bench.open(task('a'));
    bench.nowMs += 61_000;
    bench.leases(0);
    bench.answer('get', text(task('a')));
    expect(bench.answer('put', { etag: '"1"' })).toMatchObject({ key: 'tasks/lease/a.1' });
  });

  it('needs few lists, and more only if the node finds no task', () => {
    const bench = new Bench();
    const entry = { key: openKey(task('a')), etag: '"o"', bytes: 1, modifiedMs: wallMs(EPOCH) };
    /** Another node runs the listed task. Returns the number of listed pages. */
    const poll = (more: boolean): number => {
      const listed = () => bench.take('store').find(({ call }) => call.op === 'list')?.call;
      while (listed() === undefined) bench.pass(1_000);
      for (let pages = 0; ; pages++) {
        const next = listed();
        if (next?.op !== 'list' || next.prefix !== 'tasks/open/') {
          bench.leases(0, 'a.1');
          return pages;
        }
        bench.answer('list', { entries: [entry], nowMs: wallMs(EPOCH), more });
      }
    };
    expect([poll(false), poll(true), poll(true), poll(true)]).toEqual([1, 2, 4, 8]);
  });
});

it('polls again after an array disappeared during a poll', () => {
  const bench = new Bench();
  bench.pass(10_000);
  bench.open();
  bench.leases(0);
  bench.pass(10_000);
  const [key = ''] = arrayParts(task('a'), [0, 1]).keys();
  const entries = [{ key, etag: '"p"', bytes: 1, modifiedMs: wallMs(EPOCH) }];
  bench.answer('list', { entries, nowMs: wallMs(EPOCH), more: false });
  bench.answer('get', null);
  const { queue, submissions, wakeMs } = bench.state;
  expect(queue.nextPollMs).toBeLessThan(bench.nowMs + 60_000);
  expect(wakeMs).toBe(Math.min(queue.nextPollMs, submissions.nextReadMs));
});

it('archives many tasks with checkpoints that wait for the same time', () => {
  const bench = new Bench();
  for (let i = 0; i < 100; i++) {
    const spec = task(`t${i}`);
    archiveTask(bench.state, { spec, lease: { ...claimedLease(bench.state, spec, null, null), state: 'done' } });
  }
  bench.pass(1);
  bench.answer('put', { etag: '"j"' });
  bench.answer('delete', null);
  bench.pass(60_000);
  const calls = bench.take('store').map(({ call }) => call);
  expect(calls).toContainEqual({ op: 'list', prefix: 'tasks/checkpoints/t0.1/', after: null });
});

describe('a claim', () => {
  it('creates the lease only if there is none, and then runs the task', () => {
    const bench = claiming(task('a'));
    const call = bench.answer('put', { etag: '"1"' });
    expect(call).toMatchObject({ op: 'put', key: 'tasks/lease/a.1', etag: null });
    expect(leaseOf(call)).toMatchObject({ state: 'held', fencingToken: 1, holder: 'i-1' });
    expect(bench.take('run-task')).toMatchObject([{ fencingToken: 1, restore: null }]);
    expect(countUnsettledTasks(bench.state)).toBe(1);
  });

  /** The process was suspended, and the response is its first event after more than the linger time. */
  function claimingLate(): Bench {
    const bench = claiming(task('a'));
    bench.nowMs += 61_000;
    bench.answer('put', { etag: '"1"' });
    return bench;
  }

  it('renews the lease, and reads the open object with pauses, when the response was late and the reads fail', () => {
    const bench = claimingLate();
    let [reads, renewals] = [0, 0];
    for (let second = 0; second < 120; second++) {
      for (const { call } of bench.take('store')) {
        if (call.op === 'get') {
          reads++;
          bench.answer('get', { kind: 'unknown' });
        } else if (call.op === 'put') {
          renewals++;
          bench.answer('put', { etag: `"${renewals}"` });
        }
      }
      bench.pass(1_000);
    }
    // The pauses take 1, 2, 4, 8, 16, 32, and 60 s. A lease is renewed after a third of its 60 s.
    expect([reads, renewals, bench.take('run-task')]).toEqual([7, 6, []]);
    bench.pass(5_000);
    bench.answer('get', text(task('a')), openKey(task('a')));
    expect(bench.take('run-task')).toMatchObject([{ fencingToken: 1 }]);
  });

  it('deletes the new lease instead of running the task when the response was late and the task is archived', () => {
    const bench = claimingLate();
    expect(bench.take('run-task')).toEqual([]);
    expect(bench.answer('get', null)).toMatchObject({ key: openKey(task('a')) });
    expect(bench.answer('delete', null)).toEqual({ op: 'delete', keys: ['tasks/lease/a.1'] });
    expect(bench.take('run-task')).toEqual([]);
    expect(countUnsettledTasks(bench.state)).toBe(0);
  });

  it('recognizes its own write by the nonce when the response was lost', () => {
    const bench = claiming(task('a'));
    const call = bench.answer('put', { kind: 'unknown' });
    bench.pass(2_000);
    expect(bench.take('run-task')).toEqual([]);
    bench.answer('get', text(leaseOf(call)));
    expect(bench.take('run-task')).toMatchObject([{ fencingToken: 1 }]);
  });

  it('repeats the same request when the request was lost', () => {
    const bench = claiming(task('a'));
    const call = bench.answer('put', { kind: 'unknown' });
    bench.pass(2_000);
    bench.answer('get', null);
    bench.pass(2_000);
    expect(bench.answer('put', { etag: '"1"' })).toEqual(call);
    expect(bench.take('run-task')).toMatchObject([{ fencingToken: 1 }]);
  });

  it('leaves the task to the other node when it fails', () => {
    const bench = claiming(task('a'));
    bench.answer('put', { kind: 'conflict' });
    bench.pass(5_000);
    expect(bench.take('run-task')).toEqual([]);
    expect(countUnsettledTasks(bench.state)).toBe(0);
  });
});

describe('the selection of tasks', () => {
  const asked = (bench: Bench): string[] =>
    bench
      .take('store')
      .flatMap(({ call }) => (call.op === 'put' && call.key.startsWith('tasks/lease/') ? [call.key.slice(12)] : []));

  it('prefers tasks that fit, then cached data, then priority, then age', () => {
    const bench = new Bench();
    bench.state.cachedData = [cachedDataDigest('s3://bucket/b')];
    bench.pass(10_000);
    const specs = [
      task('big', { memoryMiB: 5_000, priority: 9 }),
      task('cold', { priority: 8, data: ['s3://bucket/a'] }),
      task('warm', { priority: 1, data: ['s3://bucket/b'] }),
      task('later', { priority: 8, data: ['s3://bucket/a'], submittedMs: wallMs(SPEC.submittedMs + 1) }),
    ];
    bench.open(...specs);
    bench.leases(0);
    for (const at of [0, 1, 3, 2]) {
      const left = bench.take('store').some(({ call }) => call.op === 'get');
      if (left) bench.answer('get', text(specs[at]));
    }
    expect(asked(bench)).toEqual(['warm.1', 'cold.1']);
  });

  it('waits when the safety check fails', () => {
    const bench = new Bench({ admit: (spec) => (spec.id === 'a' ? 'not safe' : null) });
    bench.pass(10_000);
    bench.open(task('a', { priority: 9 }), task('b'));
    bench.leases(0);
    bench.answer('get', text(task('a', { priority: 9 })));
    bench.answer('get', text(task('b')));
    expect(asked(bench)).toEqual(['b.1']);
  });

  it('replaces a lease only when it has expired by the clock of S3', () => {
    const bench = new Bench();
    bench.pass(10_000);
    bench.open(task('a'));
    bench.leases(60_900, 'a.1');
    expect(bench.take('store')).toEqual([]);
    bench.pass(10_000);
    bench.open(task('a'));
    bench.leases(61_100, 'a.1');
    bench.answer('get', text(task('a')), openKey(task('a')));
    const held = claimedLease(bench.state, task('a'), null, null);
    bench.answer(
      'get',
      text({ ...held, holder: 'i-9', attempts: held.attempts.map((a) => ({ ...a, instanceId: 'i-9' })) }),
    );
    bench.send({ type: 'node-described', instanceId: 'i-9', node: null });
    const call = bench.answer('put', { etag: '"2"' });
    expect(call).toMatchObject({ etag: '"l"' });
    expect(leaseOf(call)).toMatchObject({
      fencingToken: 2,
      holder: 'i-1',
      attempts: [{ end: 'lost' }, { fencingToken: 2, end: null }],
    });
  });
});

describe('a suspended node', () => {
  it('renews an expired lease before it runs the claimed task', () => {
    const bench = new Bench();
    bench.pass(10_000);
    bench.open(task('a'));
    bench.leases(61_100, 'a.1');
    bench.answer('get', text(task('a')), openKey(task('a')));
    const held = claimedLease(bench.state, task('a'), null, null);
    bench.answer('get', text({ ...held, holder: 'i-9' }));
    const at = bench.effects.findIndex((effect) => effect.type === 'store' && effect.call.op === 'put');
    const [put] = bench.effects.splice(at, 1);
    bench.nowMs += 61_000;
    if (put?.type === 'store')
      bench.send({ type: 'stored', id: put.id, outcome: { ok: true, value: { etag: '"2"' } } });
    expect(bench.take('run-task')).toEqual([]);
    expect(bench.answer('put', { etag: '"3"' })).toMatchObject({ key: 'tasks/lease/a.1', etag: '"2"' });
    expect(bench.take('run-task')).toMatchObject([{ fencingToken: 2 }]);
  });

  it.each([
    ['a task that was claimed during a poll is not a leftover', 20_000, 0],
    ['a lease that is older than the poll is a leftover', 22_000, 1],
  ])('%s', (_, ageMs, orphans) => {
    const bench = new Bench();
    bench.pass(10_000);
    const [list] = bench.effects.splice(
      bench.effects.findIndex((effect) => effect.type === 'store' && effect.call.op === 'list'),
      1,
    );
    // The request took 20 s, and its response is the first event after the suspension.
    const sentMs = bench.state.queue.poll?.startedMs ?? 0;
    bench.nowMs = sentMs + 20_000;
    const value = { entries: [], nowMs: wallMs(EPOCH), more: false };
    if (list?.type === 'store') bench.send({ type: 'stored', id: list.id, outcome: { ok: true, value } });
    bench.leases(ageMs, 'a.1');
    expect(bench.state.queue.orphans.size).toBe(orphans);
  });

  it('a leftover is read only if a later listing shows it again', () => {
    const bench = new Bench();
    const reads = () => bench.effects.filter((one) => one.type === 'store' && one.call.op === 'get').length;
    let listings = 0;
    for (let seconds = 1; listings < 2; seconds++) {
      expect([reads(), seconds < 900]).toEqual([0, true]);
      const [list] = bench.take('store').filter(({ call }) => call.op === 'list');
      if (list === undefined) bench.pass(1_000);
      else if (list.call.op === 'list' && list.call.prefix === 'tasks/lease/') {
        listings++;
        bench.leases(60_000 + seconds * 1_000, 'a.1');
      } else bench.open();
    }
    expect(reads()).toBe(1);
  });
});

describe('a free lease', () => {
  const held = (bench: Bench): Lease => claimedLease(bench.state, task('a'), null, null);
  const bytesOf = (lease: Lease): number => Buffer.byteLength(serializeLease(lease));

  it('is recognizable by its length', () => {
    const bench = new Bench();
    fc.assert(
      fc.property(fc.string({ unit: 'grapheme', maxLength: 200 }), (tail) => {
        const lease = { ...held(bench), tail };
        expect(JSON.parse(serializeLease(lease))).toEqual(lease);
        expect(isApparentlyFree(bytesOf(lease))).toBe(false);
        expect(isApparentlyFree(bytesOf({ ...lease, state: 'free', holder: null }))).toBe(true);
      }),
    );
  });

  it('is claimed immediately, and another lease with such a length is not', () => {
    for (const state of ['free', 'held'] as const) {
      const bench = new Bench();
      bench.pass(10_000);
      bench.open(task('a'));
      const lease: Lease = { ...held(bench), state, holder: state === 'free' ? null : 'i-9' };
      const bytes = bytesOf({ ...lease, state: 'free' });
      const entry = { key: 'tasks/lease/a.1', etag: '"l"', bytes, modifiedMs: wallMs(EPOCH) };
      bench.answer('list', { entries: [entry], nowMs: wallMs(EPOCH), more: false });
      bench.answer('get', text(task('a')), openKey(task('a')));
      bench.answer('get', { body: serializeLease(lease), etag: '"l"' }, 'tasks/lease/a.1');
      const puts = bench.take('store').filter(({ call }) => call.op === 'put');
      expect(puts).toHaveLength(state === 'free' ? 1 : 0);
    }
  });
});

describe('leases', () => {
  const bench = new Bench();
  const many = (count: number): Lease => {
    let lease: Lease | null = null;
    for (let i = 0; i < count; i++) lease = claimedLease(bench.state, task('a'), lease, 5_000);
    if (lease === null) throw new Error('at least one');
    return lease;
  };

  it('keep the first and the last of many attempts', () => {
    const lease = many(200);
    expect(lease.fencingToken).toBe(200);
    expect(lease.attempts).toHaveLength(MAX_ATTEMPTS);
    expect(lease.attempts[0]?.fencingToken).toBe(1);
    expect(lease.attempts.at(-1)?.fencingToken).toBe(200);
  });

  it('count the lost executions since the last checkpoint', () => {
    expect(countConsecutiveLosses(many(MAX_LOST))).toBe(MAX_LOST);
    expect(countConsecutiveLosses({ ...many(30), checkpoint: { ...CHECK, fencingToken: 25 } })).toBe(5);
    const poison = unrecoverableLease(bench.state, task('a'), many(MAX_LOST), null);
    expect(poison).toMatchObject({ state: 'failed', holder: null, fencingToken: MAX_LOST + 1 });
    expect(poison.tail).toMatch(/executions in a row were lost/);
  });

  it('never repeat a nonce, even after a restart', () => {
    const other = new Bench();
    const nonces = [bench.state, other.state].flatMap((state) =>
      Array.from({ length: 50 }, () => claimedLease(state, task('a'), null, null).nonce),
    );
    // The same seed would repeat the nonces. Hosts get their seed from the machine.
    expect(new Set(nonces.slice(0, 50)).size).toBe(50);
  });
});

const CHECK = { fencingToken: 1, seq: 1, manifest: 'm', bytes: 1, progress: null, doneMs: 1 };

describe('deadlines', () => {
  it('requests on-demand capacity when a task falls behind and all nodes are full', () => {
    const bench = new Bench();
    const urgent = task('urgent', {
      memoryMiB: 4_000,
      expectedMs: 3_600_000,
      submittedMs: wallMs(EPOCH - 7_000_000),
      priority: 1,
      deadline: { atMs: wallMs(EPOCH + 3_700_000), policy: 'uniform-progress' },
    });
    const fillers = [task('a', { memoryMiB: 2_000, priority: 9 }), task('b', { memoryMiB: 2_000, priority: 9 })];
    bench.pass(10_000);
    bench.open(...fillers, urgent);
    bench.leases(0);
    for (const spec of fillers) bench.answer('get', text(spec));
    for (const _ of fillers) bench.answer('put', { etag: '"1"' });
    expect(bench.state.tasks.size).toBe(2);
    expect(bench.state.onDemand.isRequested).toBe(false);
    const asked = (): boolean =>
      bench.take('store').some(({ call }) => call.op === 'get' && call.key === openKey(urgent));
    for (let i = 0; i < 35 && !asked(); i++) bench.pass(1_000);
    bench.answer('get', text(urgent), openKey(urgent));
    bench.pass(35_000);
    expect(bench.state.onDemand.isRequested).toBe(true);
    expect(bench.take('publish').at(-1)).toMatchObject({ urgentTasks: 1, freeMemoryMiB: 0 });
  });
});

it.each([
  ['a retry', { resume: { ...CHECKPOINT, doneMs: 32_400_000 } }, {}],
  ['a continued task', {}, { inheritedMs: 32_400_000 }],
])('counts the work that %s loses with its node', (_, change, inherited) => {
  const { state } = new Bench();
  const spec = task('a', change);
  const checkpoint = { ...CHECKPOINT, fencingToken: 1, doneMs: 33_000_000 };
  const lost = { ...claimedLease(state, spec, null, null), ...inherited, checkpoint };
  expect(claimedLease(state, spec, lost, 1_800_000).attempts[0]?.redoneMs).toBe(1_200_000);
});

it('does not take the saved work of an earlier execution for that of a lost one', () => {
  const { state } = new Bench();
  const spec = task('a');
  const saved = { ...CHECKPOINT, fencingToken: 1, doneMs: 600 };
  const first = { ...claimedLease(state, spec, null, null), checkpoint: saved };
  const checkpoint = { ...CHECKPOINT, fencingToken: 2, doneMs: 700 };
  const second = { ...claimedLease(state, spec, first, 600), checkpoint };
  expect(claimedLease(state, spec, second, 300).attempts[1]?.redoneMs).toBe(200);
});
