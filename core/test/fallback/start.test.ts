import { specOf as taskOf } from '@synkti/jobs/test/tasks/fake-queue';
import { describe, expect, it } from 'vitest';
import type { AnyCall, AnyOutcome } from '../../cloud/fallback-calls.ts';
import { startFromZero } from '../../fallback/start.ts';
import { parseSize, type SizeRecord, sizedSpec, sizeText } from '../../scaling/size.ts';
import type { ScalingSpec, Spec } from '../../spec/spec.ts';
import { DEFAULT_TASKS } from '../../spec/workloads.ts';
import { openKey } from '../../tasks/queue/keys.ts';
import type { TaskSpec } from '../../tasks/queue/task.ts';
import { wallMs } from '../../time.ts';
import { failure, specOf } from '../fixtures.ts';
import { ok, play } from './play.ts';

const scaling: ScalingSpec = {
  min: 0,
  max: 10,
  targets: [{ metric: 'tasks', perNode: 4 }],
  scaleOutCooldownMs: 5_000,
  scaleInCooldownMs: 300_000,
  overprovision: 0,
  schedule: [],
};

const sizeOf = (desired: number, revision = 3): SizeRecord => ({
  revision,
  desired,
  removedSlots: [],
  specVersion: 1,
  change: { cause: 'tasks', load: 0, headroom: 0, from: 1, atMs: wallMs(0), by: 'i-1' },
});

/** A bucket with a size record and tasks. `conflicts` are the records that other callers write first. */
function start(record: SizeRecord, tasks: number, isSubmitted: boolean, conflicts: SizeRecord[] = []) {
  let stored = record;
  const answer = (call: AnyCall): AnyOutcome => {
    if (call.op === 'readSize')
      return ok({ text: sizeText(stored), etag: `"${stored.revision}"`, changedMs: wallMs(0) });
    if (call.op === 'countOpenTasks') return ok(tasks);
    if (call.op !== 'writeSize') return failure('configuration');
    stored = conflicts.shift() ?? stored;
    if (call.etag !== `"${stored.revision}"`) return failure('conflict');
    const parsed = parseSize(call.body);
    if (parsed.ok) stored = parsed.value;
    return ok({ etag: 'new' });
  };
  const spec = sizedSpec(specOf({ scaling }), record);
  const { result, ops } = play(startFromZero(spec, isSubmitted), answer);
  return { desired: result.spec.desired, resize: result.resize, ops, stored };
}

describe('startFromZero', () => {
  it('starts as many nodes as the tasks need, on the schedule too', () => {
    const started = start(sizeOf(0), 9, false);
    expect(started).toMatchObject({
      desired: 3,
      resize: { cause: 'tasks', load: 9 },
      stored: { revision: 4, desired: 3 },
    });
  });

  it('starts no node without tasks', () => {
    expect(start(sizeOf(0), 0, true)).toMatchObject({ desired: 0, resize: null, stored: { revision: 3 } });
  });

  it('makes no calls on the schedule if the cluster has nodes', () => {
    expect(start(sizeOf(2), 9, false).ops).toEqual([]);
  });

  it('rewrites the record of a running cluster after a submission, so that its last nodes stay', () => {
    expect(start(sizeOf(2), 1, true)).toMatchObject({ resize: null, stored: { revision: 4, desired: 2 } });
  });

  it('starts the cluster if its last nodes leave at the same time', () => {
    expect(start(sizeOf(1), 1, true, [sizeOf(0, 4)])).toMatchObject({
      desired: 1,
      stored: { revision: 5, desired: 1 },
    });
  });
});

describe('startFromZero with an SQS queue', () => {
  function startWith(messages: AnyOutcome) {
    const sqs = { queueUrl: 'https://sqs/orders', perNode: 5 };
    const spec = specOf({ scaling: { ...scaling, targets: [{ metric: 'sqs', perNode: 5 }], sqs } });
    const size = ok({ text: sizeText(sizeOf(0)), etag: '"3"', changedMs: wallMs(0) });
    const answer = ({ op }: AnyCall): AnyOutcome =>
      op === 'countMessages' ? messages : op === 'readSize' ? size : ok({ etag: 'new' });
    return play(startFromZero(sizedSpec(spec, sizeOf(0)), false), answer).result;
  }

  it.each([
    [0, 0],
    [1, 1],
    [11, 3],
    [1_000, 10],
  ])('starts for %i messages %i nodes', (messages, nodes) => {
    expect(startWith(ok(messages)).spec.desired).toBe(nodes);
  });

  it('reports a queue that it cannot read', () => {
    expect(startWith(failure('configuration'))).toMatchObject({ resize: null, queueError: { kind: 'configuration' } });
  });
});

describe('startFromZero with tasks that no type holds', () => {
  const MIXED = ['m7g.large', 'm7g.8xlarge'];

  /** @param tasks null stands for an object that cannot be read */
  function nodesFor(types: readonly string[], tasks: readonly (Partial<TaskSpec> | null)[], more = false): number {
    const base = specOf({ scaling });
    const pools = types.map((instanceType) => ({ instanceType, zone: 'a', subnetId: 's' }));
    const workloads = [
      { ...DEFAULT_TASKS, kind: 'tasks', name: 'tasks', memoryMiB: null },
    ] as unknown as Spec['workloads'];
    const spec = sizedSpec({ ...base, workloads, launch: { ...base.launch, pools } }, sizeOf(0));
    const bodies = new Map(
      tasks.map((task, n) => [openKey(taskOf(`t${n}`)), task === null ? '{' : JSON.stringify(taskOf(`t${n}`, task))]),
    );
    const answer = (call: AnyCall): AnyOutcome => {
      if (call.op === 'readSize') return ok({ text: sizeText(sizeOf(0)), etag: '"3"', changedMs: wallMs(0) });
      if (call.op === 'countOpenTasks') return ok(tasks.length);
      if (call.op === 'readRelease') return ok(null);
      if (call.op === 'findObjects') return ok({ objects: [...bodies.keys()].map((key) => ({ key })), more } as never);
      return call.op === 'readObject' ? ok(bodies.get(call.key) ?? null) : ok({ etag: 'new' });
    };
    return play(startFromZero(spec, true), answer).result.spec.desired;
  }

  it.each([[MIXED], [['m7g.large']]])('launches nothing for them on %j', (types) => {
    expect(nodesFor(types, [{ cpus: 1_000 }, { memoryMiB: 300 * 1024 }])).toBe(0);
    expect(nodesFor(types, [{ cpus: 1_000 }, { cpus: 1 }])).toBe(1);
  });

  it('launches a node if the queue may have another task', () => {
    expect(nodesFor(MIXED, [{ cpus: 1_000 }, null])).toBe(1);
    expect(nodesFor(MIXED, [{ cpus: 1_000 }], true)).toBe(1);
  });

  it('launches a node for a task that may fit the largest type, as earlier releases do', () => {
    expect(nodesFor(['m7g.large'], [{ memoryMiB: 7_000 }])).toBe(1);
    expect(nodesFor(MIXED, [{ memoryMiB: 126 * 1024 }])).toBe(1);
  });
});
