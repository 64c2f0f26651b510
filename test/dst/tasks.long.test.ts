/** What the stories cannot say about tasks, and proofs that the checks of tasks can fail. */

import type { StoreCall } from '@synkti/core/cloud/store-calls';
import { openKey } from '@synkti/core/tasks/queue/keys';
import type { WorkerEffect } from '@synkti/core/tasks/worker/port';
import { describe, expect, it } from 'vitest';
import { play } from './story/play.ts';
import type { World, WorldOptions } from './world/world.ts';

type Tamper = NonNullable<WorldOptions['tamperWithWorker']>;

const CLUSTER = 'cluster nodes=3 tasks=2 lease=5s\naws boot=1s upload=50ms\n';
const TASK = `${CLUSTER}5s submit id=long work=40s checkpoint=3s stop-timeout=2s retries=0`;

const attemptsIn = ({ checks }: World) => [...checks.leases.completed.values()].flatMap(({ attempts }) => attempts);

describe('a task', () => {
  it('moves with its checkpoint to another node after a notice, before the sender releases it', async () => {
    const counters: Record<string, number>[] = [];
    const { nodes } = await play(`${TASK} work=5m\n20s interrupt busy notice=1m\nend expect done = 1`, {
      tamperWithWorker: (effect, { bridge }) => {
        counters.push({ ...bridge?.worker.state.counters });
        return [effect];
      },
    });
    expect(nodes.size).toBe(4);
    expect(Math.max(...counters.map(({ handedOver = 0 }) => handedOver))).toBe(1);
    expect(Math.max(...counters.map(({ leasesLost = 0 }) => leasesLost))).toBe(0);
  });

  it('fails with a reason if it crashes its nodes', async () => {
    const { s3 } = await play(`${TASK} deadly\nend expect failed = 1`);
    const [key = ''] = s3.under('tasks/failed/');
    expect(s3.objects.get(key)?.body).toMatch(
      /it crashes its node: a node or its agent failed 4 times .* ran no other task/,
    );
  });

  it('fails at once if its data can never fit', async () => {
    const { tasks } = await play(`${TASK} retries=2 fails=1 oversized`);
    expect(tasks.all.get('long')?.lease).toMatchObject({ state: 'failed', failures: 1 });
  });

  it('fails after its retries', async () => {
    const { tasks } = await play(`${TASK} retries=2 fails=99`);
    expect(tasks.all.get('long')?.lease).toMatchObject({ state: 'failed', failures: 3 });
  });
});

describe('a program on a node with the real notice', () => {
  /** Interrupts the only node after 200 s of work, and returns the work that the next execution did not repeat. */
  async function keptMs(words: string): Promise<number> {
    const story = `cluster nodes=1 tasks=1\naws boot=1s upload=50ms\n0s submit id=long work=10m checkpoint=none ${words}\n204s interrupt\n204s shortage for=130s`;
    const world = await play(story);
    expect(world.tasks.all.get('long')?.lease).toMatchObject({
      failures: 0,
      attempts: [{ end: 'interrupted' }, { end: 'done' }],
    });
    const [, second] = attemptsIn(world);
    return 600_000 - ((second?.endedMs ?? 0) - (second?.startedMs ?? 0));
  }

  it.each([
    'saves-on=notification save=40s then=continues',
    'saves-on=notification save=40s then=exits',
    'saves-on=notification save=40s then=fails',
    'saves-on=termination save=40s then=exits',
    // Node.js and Go catch SIGUSR1 without a handler of the program.
    'saves-on=termination save=25s then=fails ignores',
  ])('keeps its work with %s', async (words) => expect(await keptMs(words)).toBeGreaterThan(190_000));

  it.each([
    ['dies during its save', 'saves-on=notification save=20s then=dies'],
    ['ignores all signals', 'saves-on=nothing ignores'],
    ['saves for longer than the notice', 'saves-on=termination save=200s'],
  ])('continues from its last marker if it %s', async (_, words) =>
    expect(await keptMs(`${words} marker=150s checkpoint=1h`)).toBeGreaterThan(145_000),
  );
});

// A task writes 20 checkpoints, and there are more interruptions than nodes.
it.each(['20s', '0s'])('at most 5% of the work is repeated with a notice of %s', async (notice) => {
  const attempts = attemptsIn(
    await play(`cluster nodes=6 tasks=4 lease=5s preset=local spot-only
      aws boot=8s upload=50ms
      10s submit count=60 singles work=1m checkpoint=3s stop-timeout=2s
      18s..106s/8s interrupt staying notice=${notice}
      end expect done = 60`),
  );
  expect(attempts.length).toBeGreaterThan(70);
  expect(attempts.reduce((sum, { redoneMs }) => sum + redoneMs, 0)).toBeLessThan(0.05 * 60 * 60_000);
});

describe('the checks report', () => {
  const request = (call: StoreCall): WorkerEffect => ({ type: 'store', id: 1e9, timeoutMs: 1_000, call });
  const changing =
    (prefix: string, change: (call: StoreCall & { op: 'put' }) => StoreCall): Tamper =>
    (e) =>
      e.type === 'store' && e.call.op === 'put' && e.call.key.startsWith(prefix)
        ? [{ ...e, call: change(e.call) }]
        : [e];
  const replacing = (prefix: string, old: string | RegExp, text: string): Tamper =>
    changing(prefix, (call) => ({ ...call, body: call.body.replace(old, text) }));

  function endsTwice(): Tamper {
    let done: string | null = null;
    return (e) => {
      if (e.type === 'store' && e.call.op === 'put' && e.call.body.includes('"state":"done"')) done ??= e.call.body;
      if (done === null || e.type !== 'drop-task') return [e];
      return [
        e,
        request({ op: 'put', key: 'tasks/lease/long.1', body: done.replace(/"nonce":"[^"]*"/, '"nonce":"again"') }),
      ];
    };
  }

  function runsAgain(): Tamper {
    let run: WorkerEffect | null = null;
    let isCleared = false;
    return (e) => {
      if (e.type === 'run-task') run = e;
      isCleared ||= e.type === 'store' && e.call.op === 'delete' && e.call.keys.includes('tasks/lease/long.1');
      return isCleared && run !== null ? [e, run] : [e];
    };
  }

  const cases: readonly (readonly [what: string, more: string, tamper: Tamper, problem: RegExp])[] = [
    ['a program that never starts', '', (e) => (e.type === 'run-task' ? [] : [e]), /task long does not end/],
    [
      'a lease that a node writes without its condition',
      '\n15s freeze busy for=70s',
      changing('tasks/lease/', ({ etag: _, ...call }) => call),
      /not the holder|fencing token must increase by one|no claim|it had ended/,
    ],
    [
      'a task that is done although its program only saved its state',
      // No peer can take the task, so its node releases it.
      '\n14s shortage for=1m\n15s interrupt all notice=20s',
      replacing('tasks/lease/', '"state":"free"', '"state":"done"'),
      /only saved its state/,
    ],
    [
      'a fencing token that increases by more than one',
      '',
      replacing('tasks/lease/', '"state":"held","fencingToken":1', '"state":"held","fencingToken":4'),
      /no claim|fencing token must increase/,
    ],
    ['a task that ends twice', '', endsTwice(), /it had ended/],
    [
      'the deletion of all checkpoint files',
      '',
      (e) => (e.type === 'prune' ? [{ ...e, keep: e.keep.map((one) => ({ ...one, seq: 999 })) }] : [e]),
      /deletes or replaces files that the checkpoint of long\.1 needs/,
    ],
    [
      'a lease whose checkpoint has no manifest',
      '',
      replacing('tasks/lease/', /"seq":1,"manifest":"([^"]*)1\.json"/, '"seq":9,"manifest":"$19.json"'),
      /commits a checkpoint of long\.1 that is inconsistent/,
    ],
    [
      'the restore of an inconsistent checkpoint',
      '\n30s crash busy',
      (e) =>
        e.type === 'run-task' && e.restore !== null ? [{ ...e, restore: { ...e.restore, manifest: 'gone' } }] : [e],
      /restores an inconsistent checkpoint of long\.1/,
    ],
    [
      'the deletion of an open object before its task ended',
      '',
      (e) => (e.type === 'run-task' ? [e, request({ op: 'delete', keys: [openKey(e.spec)] })] : [e]),
      /deletes the open object of long\.1, which has not ended/,
    ],
    [
      'a wrong entry in the journal',
      '',
      replacing('tasks/ended/', '"state":"done"', '"state":"failed"'),
      /journal calls long\.1 failed/,
    ],
    [
      'a missing entry in the journal',
      '',
      changing('tasks/ended/', (call) => ({ ...call, key: 'lost' })),
      /long\.1 is in no journal/,
    ],
    ['a task that runs after it was archived', '', runsAgain(), /runs long\.1, which was archived/],
    [
      'leases that are never deleted',
      '',
      (e) =>
        e.type === 'store' && e.call.op === 'delete'
          ? [{ ...e, call: { op: 'delete', keys: e.call.keys.filter((key) => !key.includes('/lease/')) } }]
          : [e],
      /No waste: not deleted: tasks\/lease/,
    ],
  ];
  it.each(cases)('%s', (_, more, tamperWithWorker, problem) =>
    expect(play(TASK + more, { tamperWithWorker })).rejects.toMatchObject({ problem: expect.stringMatching(problem) }),
  );

  it('a node that stays idle', async () => {
    const story = 'cluster scale=tasks idle=1m\n1s submit work=10s';
    const tamper: WorldOptions['tamper'] = (e) => (e.type === 'call' && e.call.op === 'writeSize' ? [] : [e]);
    await expect(play(story, { tamper })).rejects.toThrow(/No waste: 0\.1. is idle/);
  });
});
