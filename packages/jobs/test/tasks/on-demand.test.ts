/** What users read about On-Demand tasks and deadlines: refusals, reasons for waiting, and reports. */

import { queueReader } from '@synkti/aws/tasks/reader';
import { whyUnfit } from '@synkti/aws/tasks/room';
import type { TaskView } from '@synkti/aws/tasks/view';
import { showJson, showText, waitReporter } from '@synkti/cli/test/internals';
import { kinds, opsNode, view } from '@synkti/client/test/scene';
import type { Answers, OpsNode } from '@synkti/client/view';
import { DEFAULT_SCALING, type Spec } from '@synkti/core/spec/spec';
import { DEFAULT_TASKS } from '@synkti/core/spec/workloads';
import { changedAspects } from '@synkti/core/tasks/continuation/work';
import { namedTypes } from '@synkti/core/tasks/node-types';
import { limitingBase } from '@synkti/core/tasks/on-demand-offer';
import { arrayParts } from '@synkti/core/tasks/queue/arrays/arrays';
import { carriedSpec, withoutContinuation } from '@synkti/core/tasks/queue/continuation/continuation';
import { leaseKey } from '@synkti/core/tasks/queue/keys';
import { serializeLease } from '@synkti/core/tasks/queue/leases';
import type { Lease, TaskSpec } from '@synkti/core/tasks/queue/task';
import { specOf as clusterSpec } from '@synkti/core/test/fixtures';
import { wallMs } from '@synkti/core/time';
import { MINUTE_MS } from '@synkti/core/units';
import { createColors } from 'picocolors';
import { describe, expect, it } from 'vitest';
import { readWaiting } from '../../src/status/waiting-tasks.ts';
import { lateMs, withLateness } from '../../src/tasks/reports/lateness.ts';
import { arrayOnDemandLines } from '../../src/tasks/reports/on-demand.ts';
import { explainWait, slotFacts } from '../../src/tasks/reports/waiting.ts';
import { withOnDemandAfter, withoutOnDemand } from '../../src/tasks/submit/on-demand.ts';
import { submissionOf } from '../../src/tasks/submit/submission.ts';
import { attemptOf, checkpointOf, FakeQueue, leaseOf, NOW_MS, specOf } from './fake-queue.ts';

const targets = [{ metric: 'tasks', perNode: 4 }] as const;
const scaling = { ...DEFAULT_SCALING, min: 0, max: 5, targets, overprovision: 0, schedule: [] };
const workloads = [
  { ...DEFAULT_TASKS, kind: 'tasks', name: 'tasks', environment: {}, targetGroupArns: [] },
] as unknown as Spec['workloads'];
const BASE = clusterSpec({ desired: 2, workloads });
const fixed = (launch: Partial<Spec['launch']> = {}): Spec => ({ ...BASE, launch: { ...BASE.launch, ...launch } });
const scaled = (launch: Partial<Spec['launch']> = {}): Spec => ({ ...fixed(launch), scaling });
const allowed = { types: namedTypes(['m7g.large']) ?? [], memoryMiB: null };
const ROOM = { memoryMiB: 7_000, gpuMemoryMiB: 0, gpus: 0, allowed, source: 'its instance type' };
const flagged = (after: number): TaskSpec => withOnDemandAfter(specOf('a'), after);

describe('the options', () => {
  const read = (fields: object) => submissionOf([{ id: 'a', command: ['true'], ...fields }]).tasks[0] as TaskSpec;

  it.each([
    [{ onDemand: true }, 0],
    [{ onDemandAfter: 0 }, 0],
    [{ onDemand: false, onDemandAfter: 100 }, 100],
    [{ onDemand: false }, undefined],
    [{ onDemandAfter: 'none' }, undefined],
  ])('store %j as %s', (fields, after) => {
    const { onDemandAfter, requires } = read(fields);
    expect([onDemandAfter, requires]).toEqual([after, after === undefined ? undefined : ['onDemand']]);
  });

  it.each([{ onDemandAfter: 101 }, { onDemandAfter: -1 }, { onDemand: 'yes' }, { onDemand: true, onDemandAfter: 1 }])(
    'refuse %j',
    (fields) => expect(() => read(fields)).toThrow(`"${Object.keys(fields)[0]}"`),
  );

  it('leave no trace once they are dropped, and do not make other work', () => {
    expect(withoutOnDemand(flagged(2))).toStrictEqual(specOf('a'));
    expect(changedAspects(specOf('a'), flagged(0), [])).toEqual([]);
  });

  it('launch no node for a member that only copies its results', () => {
    const carried = carriedSpec(flagged(0), { id: 'old', sources: [] }, []);
    expect([carried.onDemandAfter, withoutContinuation(carried).onDemandAfter]).toEqual([undefined, 0]);
  });
});

describe('a cluster', () => {
  const unknown = [{ instanceType: 'zz9.huge', zone: 'a', subnetId: 's' }];

  it.each<[string, Spec]>([
    ['has a fixed size. Set capacity.onDemandBase to 1 or more, or scale it with Scaling.queue.', fixed()],
    ['has capacity.onDemandFallback: false. Set', scaled({ onDemandAfter: null })],
    ['scale it with Scaling.queue and remove onDemandFallback', fixed({ onDemandAfter: null })],
    ['does not scale with its tasks', { ...BASE, scaling: { ...scaling, targets: [] } }],
    ['whose sizes Synkti does not know', scaled({ pools: unknown })],
  ])('refuses the options: %s', (text, spec) => {
    expect(whyUnfit(flagged(2), spec, ROOM)).toContain(text);
    expect(whyUnfit(specOf('a'), spec, ROOM)).toBeNull();
  });

  it.each<[Spec, number | undefined]>([
    [scaled(), undefined],
    [scaled({ onDemandBase: 1 }), undefined],
    [scaled({ onDemandAfter: null, onDemandBase: 1 }), 1],
    [scaled({ onDemandAfter: null, onDemandBase: 5 }), undefined],
    [fixed({ onDemandBase: 1 }), 1],
    [fixed({ onDemandBase: 2 }), undefined],
    [fixed({ onDemandAfter: 0 }), undefined],
  ])('accepts them, and knows whether its base is their limit (%#)', (spec, nodes) => {
    expect(whyUnfit(flagged(0), spec, ROOM)).toBeNull();
    expect(limitingBase(spec)?.nodes).toBe(nodes);
  });
});

describe('a waiting task', () => {
  const SPOT = [opsNode(0), opsNode(1)];
  const MIXED = [opsNode(0, 1, { lifecycle: 'on-demand' }), opsNode(1)];
  const SIZE = { vCpus: 2, memoryMiB: 8_192, gpus: 0, gpuMemoryMiB: 0, onDemand: true } as const;

  function why(
    spec: Spec,
    nodes: OpsNode[],
    task = flagged(0),
    refusals?: Answers['refusals'],
    lease: Lease | null = null,
  ): string {
    const facts = { spec, slots: slotFacts(spec, nodes, refusals, NOW_MS), running: 1, busyNodes: 1, nowMs: NOW_MS };
    return explainWait({ spec: task, waitedMs: MINUTE_MS, ahead: 0, lease }, ROOM, facts).text;
  }

  it.each<[string, Spec, OpsNode[]]>([
    ['All nodes are Spot. The cluster is about to add one.', scaled(), SPOT],
    ['All nodes are Spot. The cluster is at its limit of 2', { ...BASE, scaling: { ...scaling, max: 2 } }, SPOT],
    ['No On-Demand node has room', scaled(), MIXED],
    ['raise capacity.onDemandBase', fixed({ onDemandBase: 1 }), MIXED],
    ['A node is being launched.', { ...scaled(), slotSizes: { 1: SIZE } }, [opsNode(0)]],
  ])('counts only On-Demand nodes: %s', (text, spec, nodes) => {
    expect(why(spec, nodes)).toMatch(/^It waits for an On-Demand node\. /);
    expect(why(spec, nodes)).toContain(text);
  });

  it('names the On-Demand quota, also after its slot is gone', () => {
    const cause = { kind: 'quota', code: 'VcpuLimitExceeded' } as const;
    const refusals = new Map([[1, { hasLaunched: false, refusal: { ...cause, generation: 1 } }]]);
    expect(why({ ...scaled(), slotSizes: { 1: SIZE } }, [opsNode(0)], flagged(0), refusals)).toMatch(
      /on-demand quota/i,
    );
    const refusedSizes = [{ ...cause, size: SIZE, sinceMs: wallMs(NOW_MS), atMs: wallMs(NOW_MS) }];
    expect(why({ ...scaled(), refusedSizes }, SPOT)).toMatch(/on-demand quota/i);
  });

  it('needs On-Demand only once it has lost enough nodes, which include the holder of an expired lease', () => {
    const afterLosses = (state: Lease['state'], lostNodes: number): string =>
      why(scaled(), SPOT, flagged(2), undefined, leaseOf(flagged(2), state, { lostNodes }));
    expect(afterLosses('free', 1)).toMatch(/^No node has room/);
    expect(afterLosses('free', 2)).toContain('waits for an On-Demand node');
    expect(afterLosses('held', 1)).toContain('waits for an On-Demand node');
  });

  it('has its own reason in the status, apart from the other members of its array', async () => {
    const queue = new FakeQueue();
    for (const [key, part] of arrayParts(flagged(1), [0, 1, 2])) queue.put(key, JSON.stringify(part));
    queue.put(leaseKey(specOf('a-1')), serializeLease(leaseOf(specOf('a-1'), 'free', { lostNodes: 1 })));
    const { groups } = await readWaiting(queue, MINUTE_MS);
    expect(groups.map(({ ids, spec }) => [ids.join(), spec?.onDemandAfter])).toEqual([
      ['a-1', 0],
      ['a-0,a-2', undefined],
    ]);
  });

  it('makes the status call its node no fallback', () => {
    expect(kinds(view(MIXED, {}, scaled()))).toContain('on-demand');
    expect(kinds(view(MIXED, {}, { ...scaled(), slotSizes: { 0: SIZE } }))).not.toContain('on-demand');
    const wished = opsNode(0, 1, { lifecycle: 'on-demand', onDemandWish: 'deadline' });
    expect(kinds(view([wished, opsNode(1)], {}, scaled()))).not.toContain('on-demand');
  });
});

async function viewOf(spec: TaskSpec, lease: Lease | null): Promise<TaskView> {
  const queue = new FakeQueue();
  queue.submit(spec);
  if (lease !== null) queue.hold(lease);
  return (await queueReader(queue, MINUTE_MS).read()).tasks[0] as TaskView;
}

const COST = { usd: 0, without: null };
const shown = (task: TaskView, spec: TaskSpec): string =>
  showText({ task, spec, cost: COST, nowMs: NOW_MS, bucket: 'b' }, createColors(false)).replace(/\s+/g, ' ');

describe('tasks show', () => {
  const attempts = [
    attemptOf(1, { lifecycle: 'on-demand', end: 'lost' }),
    attemptOf(2, { end: 'interrupted' }),
    attemptOf(3, { lifecycle: 'on-demand', onDemandReason: 'lost-nodes' }),
  ];

  it('says which executions ran On-Demand, and why', async () => {
    const task = await viewOf(flagged(2), leaseOf(flagged(2), 'held', { fencingToken: 3, attempts, lostNodes: 2 }));
    expect(shown(task, flagged(2))).toContain(
      'On-Demand after 2 lost nodes (it has lost 2) Execution 1 ran On-Demand, because the cluster had that node anyway. Execution 3 ran On-Demand, because the task had lost too many nodes.',
    );
    const executions = [
      { execution: 1, reason: null },
      { execution: 3, reason: 'lost-nodes' },
    ];
    expect(showJson(task, flagged(2), COST, 'b')).toMatchObject({ onDemand: { after: 2, lostNodes: 2, executions } });
  });

  it('counts them for an array, and is silent on Spot', async () => {
    const requested = attemptOf(1, { lifecycle: 'on-demand', onDemandReason: 'requested' });
    expect(arrayOnDemandLines(flagged(0), [requested, requested])).toEqual([
      'always',
      '2 executions ran On-Demand, because the task asked for it.',
    ]);
    expect(shown(await viewOf(specOf('a'), leaseOf(specOf('a'), 'held')), specOf('a'))).not.toContain('On-Demand');
  });
});

describe('a task with 60 minutes of work, and 30 until its deadline', () => {
  const deadline = { atMs: wallMs(NOW_MS + 30 * MINUTE_MS), policy: 'uniform-progress' } as const;
  const spec = specOf('a', { expectedMs: 60 * MINUTE_MS, deadline });
  const saved = (minutes: number) => checkpointOf(spec, { fencingToken: 1, doneMs: minutes * MINUTE_MS });

  // Each execution has started five minutes ago.
  it.each<[string, Lease | null, number | null]>([
    ['has not started', null, 30],
    ['waits with a checkpoint', leaseOf(spec, 'free', { checkpoint: saved(20) }), 10],
    ['has saved enough', leaseOf(spec, 'free', { checkpoint: saved(30) }), null],
    ['runs, and has saved a part of that', leaseOf(spec, 'held', { checkpoint: saved(3) }), 25],
    ['has resumed', leaseOf(spec, 'held', { fencingToken: 2, checkpoint: saved(20) }), 5],
    ['has failed', leaseOf(spec, 'failed'), null],
  ])('knows how late it will be if it %s', async (_, lease, minutes) => {
    const task = await viewOf(spec, lease);
    expect(lateMs(task, spec, NOW_MS)).toBe(minutes && minutes * MINUTE_MS);
    expect(/It will be late by about (\d+)m\./.exec(shown(task, spec))?.[1]).toBe(minutes?.toString());
  });

  it.each([
    [0, 'It was done in time.'],
    [200, 'It was late by 1s.'],
    [120_000, 'It was late by 2m.'],
  ])('says afterwards whether it was in time: %d', async (afterMs, text) => {
    const done = leaseOf(spec, 'done');
    const attempts = done.attempts.map((attempt) => ({ ...attempt, endedMs: wallMs(deadline.atMs + afterMs) }));
    expect(shown(await viewOf(spec, { ...done, attempts }), spec)).toContain(text);
  });

  it.each([true, false])('says so once while it waits, although the delay grows', async (needsAction) => {
    const task = await viewOf(spec, null);
    let nowMs = NOW_MS;
    const report = waitReporter(async () =>
      withLateness({ kind: 'quota', text: 'No.', needsAction }, task, spec, nowMs),
    );
    expect(await report([task], nowMs)).toBe('a is waiting. It will be late by about 30m. No.');
    nowMs += 2 * MINUTE_MS;
    expect(await report([task], nowMs)).toBeNull();
  });
});
