import { instanceSize } from '@synkti/core/hardware/instance-sizes';
import { NO_RESOURCES } from '@synkti/core/hardware/resources';
import { DEFAULT_SCALING, type ScalingSpec, type Spec } from '@synkti/core/spec/spec';
import { specOf } from '@synkti/core/test/fixtures';
import { wallMs } from '@synkti/core/time';
import { describe, expect, it } from 'vitest';
import { type SlotFacts, type WaitFacts, type WaitingTask, whyWaiting } from '../../src/view/wait-reason.ts';

const BASE = specOf({ desired: 2 });
const pools = ['m7g.large', 'm7g.8xlarge'].map((instanceType) => ({ instanceType, zone: 'a', subnetId: 's' }));
const FIXED: Spec = { ...BASE, launch: { ...BASE.launch, pools } };

function queue(change: Partial<ScalingSpec> = {}, more: Partial<Spec> = {}): Spec {
  const targets = [{ metric: 'tasks', perNode: 4 }] as const;
  const scaling = { ...DEFAULT_SCALING, min: 0, max: 10, targets, overprovision: 0, schedule: [], ...change };
  return { ...FIXED, scaling, ...more };
}

const slot = (state: SlotFacts['state'], type = 'm7g.large'): SlotFacts => ({
  state,
  size: instanceSize(type),
  refusal: null,
});
const refused = (kind: 'capacity' | 'quota' | 'configuration', code: string): SlotFacts => ({
  ...slot('empty'),
  refusal: { generation: 1, kind, code },
});
const SMALL = slot('serving');
const LARGE_TASK = { need: { ...NO_RESOURCES, memoryMiB: 100 * 1024 } };

const why = (facts: Partial<WaitFacts>, task: Partial<WaitingTask> = {}) =>
  whyWaiting(
    { need: { ...NO_RESOURCES, memoryMiB: 512 }, unfit: null, waitedMs: 60_000, ahead: 3, ...task },
    { spec: queue(), slots: [SMALL, SMALL], running: 4, busyNodes: 2, nowMs: 0, ...facts },
  );

describe('why a task waits', () => {
  it.each<[string, string, boolean, Partial<WaitFacts>, Partial<WaitingTask>?]>([
    ['no-room', 'No node has room: 4 tasks run, and 3 are ahead in the queue.', false, {}],
    [
      'cannot-run',
      'is certain to have room',
      true,
      { slots: [] },
      { need: { ...NO_RESOURCES, memoryMiB: 126 * 1024 } },
    ],
    ['next', 'It is next.', false, {}, { waitedMs: 1_000, ahead: 0 }],
    ['next', 'synkti logs', false, { running: 0 }],
    ['launching', '2 nodes are being launched.', false, { slots: [SMALL, slot('starting'), slot('empty')] }],
    [
      'launching',
      'has no nodes. The cluster is about to add one. Just after its first deployment',
      false,
      { slots: [] },
    ],
    ['no-capacity', 'EC2 has no capacity for a new node (None)', false, { slots: [refused('capacity', 'None')] }],
    ['quota', 'The spot quota', true, { slots: [refused('capacity', 'None'), refused('quota', 'MaxSpotX')] }],
    ['quota', 'The on-demand quota of the account', true, { slots: [refused('quota', 'VcpuLimitExceeded')] }],
    ['quota', 'A quota of the account', true, { slots: [refused('quota', 'VolumeLimitExceeded')] }],
    ['launch-failed', '(Denied)', true, { slots: [refused('configuration', 'Denied')] }],
    ['limit', 'limit of 2 nodes. To allow more, raise capacity.max.', false, { spec: queue({ max: 2 }) }],
    ['limit', 'limit of 5 vCPUs', false, { spec: queue({ totalVCpuMax: 5 }, { sizeLimit: 'totalVCpuMax' }) }],
    [
      'limit',
      'at 2 nodes until 1970-01-01 00:01:00 UTC',
      false,
      { spec: queue({ pin: { desired: 2, untilMs: wallMs(60_000) } }) },
    ],
    ['limit', 'synkti scale 1', true, { spec: FIXED, slots: [] }],
    ['limit', 'has 32 vCPUs, but capacity.totalVCpuMax is 16', true, { spec: queue({ totalVCpuMax: 16 }) }, LARGE_TASK],
    ['cannot-run', 'It cannot start: it needs more.', true, {}, { unfit: 'needs more.' }],
    ['cannot-run', 'No node of the cluster is large enough for it. Request less', true, { spec: FIXED }, LARGE_TASK],
  ])('%s: %s', (kind, text, needsAction, facts, task) => {
    expect(why(facts, task)).toEqual({ kind, text: expect.stringContaining(text), needsAction });
  });

  it('counts only the nodes and launches that can hold the task', () => {
    const slots = [slot('starting'), refused('capacity', 'None'), slot('serving', 'm7g.8xlarge')];
    expect(why({ slots }, LARGE_TASK).text).toMatch(/^No node of sufficient size has room/);
    expect(why({ slots: [SMALL, slot('empty', 'm7g.8xlarge')] }, LARGE_TASK).text).toBe('A node is being launched.');
  });

  it('says that the cluster keeps trying only while a slot asks for the size', () => {
    const refusedSizes = [{ size: instanceSize('m7g.8xlarge'), kind: 'capacity', code: 'None', sinceMs: 0, atMs: 0 }];
    const workloads = [{ kind: 'tasks', memoryMiB: null, gpuMemoryMiB: 0 }];
    const spec = queue({}, { refusedSizes, workloads } as never);
    expect(why({ spec }, LARGE_TASK).text).toContain('The cluster plans such a node again within 30m.');
    expect(why({ spec, slots: [slot('empty', 'm7g.8xlarge')] }, LARGE_TASK).text).toContain('keeps trying');
  });

  it('names the quota that refuses even a smaller node', () => {
    const spec = queue({}, { workloads: [{ kind: 'tasks', memoryMiB: null, gpuMemoryMiB: 0 }] } as never);
    expect(why({ spec, slots: [refused('quota', 'VcpuLimitExceeded')] }, LARGE_TASK).kind).toBe('quota');
    expect(why({ spec, slots: [refused('capacity', 'None')] }, LARGE_TASK).kind).toBe('launching');
  });

  it('promises no node for more vCPUs than the name of an unknown type suggests', () => {
    const launch = { ...FIXED.launch, pools: ['m7g.large', 'zz9.24xlarge'].map((instanceType) => ({ instanceType })) };
    const spec = queue({}, { launch, workloads: [{ kind: 'tasks', memoryMiB: null, gpuMemoryMiB: 0 }] } as never);
    const kindFor = (cpus: number): string => why({ spec }, { need: { ...NO_RESOURCES, cpus } }).kind;
    expect([96, 200].map(kindFor)).toEqual(['launching', 'cannot-run']);
  });

  it('names a refused size after its slot is gone, but only to the tasks that need it', () => {
    const size = instanceSize('m7g.8xlarge');
    const refusedSizes = [{ size, kind: 'quota', code: 'VcpuLimitExceeded', sinceMs: 0, atMs: 0 }];
    const workloads = [{ kind: 'tasks', memoryMiB: null, gpuMemoryMiB: 0 }];
    const spec = queue({ max: 2 }, { refusedSizes, workloads } as never);
    expect(why({ spec }, LARGE_TASK)).toEqual({
      kind: 'quota',
      text: expect.stringMatching(/^It needs a node with at least 32 vCPUs. The on-demand quota .* synkti doctor$/),
      needsAction: true,
    });
    expect(why({ spec }).kind).toBe('limit');
    expect(why({ spec, nowMs: 30 * 60_000 }, LARGE_TASK).kind).toBe('limit');
  });

  it('names a launch beside a refusal only if one is in progress', () => {
    const refusal = refused('capacity', 'None');
    expect(why({ slots: [refusal] }).text).not.toContain('being launched');
    expect(why({ slots: [refusal, slot('starting')] }).text).toContain('A node is being launched.');
  });

  it('says what the leases show to a reader who may not see the nodes', () => {
    expect(why({ slots: null })).toMatchObject({ kind: 'unknown', text: expect.stringContaining('synkti status') });
    expect(why({ slots: null, busyNodes: 10 }).kind).toBe('limit');
    expect(why({ slots: null, spec: FIXED }).kind).toBe('no-room');
    expect(why({ slots: null, spec: queue({ totalVCpuMax: 16 }) }, LARGE_TASK).needsAction).toBe(true);
  });
});

describe('a task that may crash its node', () => {
  it('waits for a node of its own, and the reason names a limit', () => {
    expect(why({}, { isSuspect: true })).toMatchObject({
      kind: 'suspect',
      text: expect.stringMatching(/take turns\.$/),
    });
    const { kind, text } = why({ spec: queue({ max: 2 }) }, { isSuspect: true });
    expect(kind).toBe('suspect');
    expect(text).toMatch(/a node that runs no other task.*limit of 2 nodes/);
  });

  it('has the reason of any task if EC2 refuses its node', () => {
    const reason = why({ slots: [SMALL, refused('quota', 'VcpuLimitExceeded')] }, { isSuspect: true });
    expect(reason).toMatchObject({ kind: 'quota', needsAction: true, text: expect.stringContaining('no other task') });
  });

  it('is named in the reason of the tasks that wait for its node', () => {
    expect(why({ running: 2, runningAlone: 1 }).text).toContain(
      '2 tasks run (1 alone on a node, after nodes have failed)',
    );
  });
});
