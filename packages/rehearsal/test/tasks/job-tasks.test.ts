import { SIZE_KEY, sizeText } from '@synkti/core/scaling/size';
import { arrayParts } from '@synkti/core/tasks/queue/arrays/arrays';
import { openKey } from '@synkti/core/tasks/queue/keys';
import { wallMs } from '@synkti/core/time';
import type { EmulatorEvent } from '@synkti/emulator';
import { specOf } from '@synkti/jobs/test/tasks/fake-queue';
import { describe, expect, it } from 'vitest';
import { evaluateRehearsal, type RehearsalTimeline } from '../../src/checks/checks.ts';
import { SizeWatch } from '../../src/checks/size-watch.ts';
import { REHEARSAL } from '../../src/checks/waits.ts';
import { JobTaskWatch } from '../../src/tasks/own/job-tasks.ts';
import { jobTask, SABOTAGES } from '../checks/sabotages.ts';
import { attempt } from './facts.ts';
import { event, MANIFEST } from './own-facts.ts';

const put = (key: string, body: string): EmulatorEvent =>
  ({ type: 'object', change: { type: 'put', bucket: 'bucket', key, text: () => body } }) as EmulatorEvent;

const failed = (timeline: RehearsalTimeline) =>
  evaluateRehearsal(timeline).checks.filter(({ state }) => state === 'fail');

describe('the tasks of a job', () => {
  const WHY = 'not enough time: S3 did not respond for 2000 ms';
  const lostCheckpoint = jobTask({
    noticeMs: 12_000,
    stop: { notified: false, marked: false, signal: 'SIGTERM', saveMs: 1_400 },
    upload: null,
    checkpoint: null,
    events: [event(18_000, 1, 'checkpoint-failed', { why: WHY, isLate: true })],
  })(true);

  it('fail the rehearsal if one loses its checkpoint, and the report names the cause', () => {
    expect(evaluateRehearsal(lostCheckpoint).passed).toBe(false);
    expect(failed(lostCheckpoint)).toMatchObject([
      { id: 'saves-complete', because: [expect.stringContaining(`the last upload failed: ${WHY}`)] },
      { id: 'tasks-resume', because: [expect.stringContaining('started from nothing')] },
    ]);
  });

  it('blame the machine for that only if it stood still during the upload', () => {
    const lagging = (fromMs: number, toMs: number) =>
      failed({
        ...lostCheckpoint,
        lag: { waits: [{ who: REHEARSAL, fromMs, toMs, ms: toMs - fromMs }], seesPrograms: true },
      });
    expect(lagging(12_000, 16_000).map(({ tooBusy }) => tooBusy)).toEqual([true, true]);
    expect(lagging(12_000, 16_000)[0]?.because.join()).toContain(WHY);
    expect(lagging(30_000, 34_000).map(({ tooBusy }) => tooBusy)).toEqual([undefined, undefined]);
  });

  it('may fail, because the job decides about that', () => {
    const attempts = [{ ...attempt(1, 'i-a', 'failed'), exitCode: 3 }];
    expect(failed(jobTask({ lease: { state: 'failed', attempts } })(true))).toEqual([]);
  });

  it('may lose a lease if the scenario cuts nodes off', () => {
    const timeline = SABOTAGES['leases-kept']?.[1](true);
    if (timeline?.jobTasks === undefined) throw new Error('The sabotage has no tasks.');
    expect(failed({ ...timeline, jobTasks: { ...timeline.jobTasks, disturbsLeases: true } })).toEqual([]);
  });

  it('are found in the bucket, with those of arrays, and with the checkpoint from which a retry starts', () => {
    const watch = new JobTaskWatch('bucket');
    const resume = { fencingToken: 1, seq: 1, manifest: MANIFEST, bytes: 1, progress: null, doneMs: 5 };
    const retry = specOf('one', { run: 2, resume });
    watch.observe(put(openKey(retry), JSON.stringify(retry)));
    for (const [key, part] of arrayParts(specOf('a'), [3, 4])) watch.observe(put(key, JSON.stringify(part)));
    expect(watch.tasks(new Map())).toMatchObject([
      { key: 'one.2', checkpoints: [{ manifest: MANIFEST, fencingToken: 0 }] },
      { key: 'a-3.1' },
      { key: 'a-4.1' },
    ]);
  });
});

it('reports a size once, although later records repeat its change', () => {
  const watch = new SizeWatch(0);
  for (const [revision, [from, desired]] of (
    [
      [0, 1],
      [0, 1],
      [1, 11],
      [1, 11],
      [11, 1],
    ] as const
  ).entries()) {
    const change = { cause: 'tasks', load: 1, headroom: 0, from, atMs: wallMs(1_000), by: 'i-1' } as const;
    watch.observe(
      put(SIZE_KEY, sizeText({ revision: revision + 1, desired, removedSlots: [], specVersion: 1, change })),
    );
  }
  expect(watch.figures([], 0, 2_000)?.sizes.map(({ desired }) => desired)).toEqual([0, 1, 11, 1]);
});
