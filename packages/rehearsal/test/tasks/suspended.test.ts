import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SPEC } from '@synkti/core/test/tasks/worker/samples';
import { ON_LINUX } from '@synkti/testing/programs';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { criuProblemIn, readSuspend } from '../../src/tasks/criu.ts';
import { ownTaskFindings } from '../../src/tasks/own/checks.ts';
import { ownExecutionsJson, ownTasksText } from '../../src/tasks/own/report.ts';
import { type Changes, event, factsWith, NOTICE_AT_MS } from './own-facts.ts';

const DUMPED = event(12_000, 1, 'task-dumped', { last: true, dumpMs: 1_900 });
const RESTORED = event(12_500, 2, 'task-restored', { downloadMs: 700, restoreMs: 300 });
const NO_IMAGE = { upload: null, checkpoint: null };

const factsOf = (changes: Changes = {}) =>
  factsWith({
    events: [DUMPED, RESTORED],
    ...changes,
    task: { suspend: true, checkpoint: { folder: 'image', intervalMs: null, notify: { by: 'none' } } },
    stop: changes.stop === null ? null : { notified: false, marked: false, ...changes.stop },
  });
const failures = (changes: Changes) =>
  Object.fromEntries(
    Object.entries(ownTaskFindings(factsOf(changes))).flatMap(([id, finding]) =>
      finding?.because.length ? [[id, finding.because.join(' ')]] : [],
    ),
  );
const says = (part: string) => expect.stringContaining(part);

describe('the rehearsal of a task with suspend', () => {
  it('passes, and reports the time of each step', () => {
    expect(failures({})).toEqual({});
    const text = ownTasksText(factsOf(), 6_000).join(' ').replace(/\s+/g, ' ');
    expect(text).toMatch(/10\.0 s\. The dump took 1\.9 s\. The upload of 100 B took 0\.5 s\. This fits a real notice/);
    expect(text).toContain('Continued from an image of 100 B. The download took 0.7 s, and the restore 0.3 s.');
    expect(text).toContain('All nodes had the CPU, the kernel, and the files of this machine.');
    expect(ownExecutionsJson(factsOf()).get('one.1')).toMatchObject([
      { dumpMs: 1_900, downloadMs: null, restoreMs: null },
      { dumpMs: null, downloadMs: 700, restoreMs: 300 },
    ]);
  });

  it('fails if the image could not be made, and says why', () => {
    const events = [event(12_000, 1, 'checkpoint-not-saved', { why: 'the program uses System V IPC' })];
    expect(Object.values(failures({ ...NO_IMAGE, events }))).toEqual([
      says('its image was not saved: the program uses System V IPC.'),
      says('The task started over, after 10.0 s of work. No image of it was saved: the program uses System V IPC.'),
    ]);
  });

  it('fails if the notice was too short, even though a regular image lets the task continue', () => {
    const regular = event(5_000, 1, 'task-dumped', { last: false, dumpMs: 100 });
    expect(failures({ events: [regular, RESTORED], stop: { killed: true } })).toEqual({
      'saves-complete': says('the notice was too short for its image. Use less memory'),
    });
  });

  it('fails if the next node gave up the image', () => {
    const events = [DUMPED, event(12_500, 2, 'task-not-restored', { why: 'The task starts over, because of X.' })];
    expect(Object.values(failures({ events }))).toEqual([says('The task starts over, because of X.')]);
    expect(ownTasksText(factsOf({ events }), 6_000).join(' ')).toContain('2. Started over.');
  });

  it('fails if its node failed before the first image, unless the task had only just started', () => {
    const lost: Changes = { ...NO_IMAGE, noticeMs: null, end: 'lost', stop: null, events: [] };
    expect(Object.values(failures(lost))).toEqual([says('Its node failed before the first image.')]);
    expect(failures({ ...lost, startedMs: NOTICE_AT_MS + 2_000 })).toEqual({});
  });
});

describe('--criu', () => {
  const tasks = [SPEC, { ...SPEC, id: 'moved', suspend: true }];
  const asUser = (id: number) => vi.spyOn(process, 'getuid').mockReturnValue(id);
  afterEach(() => vi.restoreAllMocks());

  it('needs a task with suspend, and no stack', () => {
    expect(readSuspend({}, [SPEC], false)).toBeNull();
    expect(() => readSuspend({ criu: 'criu' }, [SPEC], false)).toThrow('--criu needs a --task-file with "suspend"');
    expect(() => readSuspend({ criu: 'criu' }, tasks, true)).toThrow('Cannot use --criu with a stack');
  });

  it('needs root and a bundle', ON_LINUX, () => {
    const criu = mkdtempSync(join(tmpdir(), 'synkti-criu-'));
    onTestFinished(() => rmSync(criu, { recursive: true }));
    asUser(1_000);
    expect(() => readSuspend({}, tasks, false)).toThrow('The task moved uses "suspend", which only root can rehearse.');
    asUser(0);
    expect(readSuspend({}, tasks, true)).toEqual({});
    expect(() => readSuspend({ criu }, tasks, false)).toThrow('is not a bundle of CRIU');
    mkdirSync(join(criu, 'x86_64'));
    for (const file of ['packages.txt', 'x86_64/criu']) writeFileSync(join(criu, file), '');
    expect(readSuspend({ criu }, tasks, false)).toEqual({ criuFolder: criu });
  });
});

it('notices a node on which CRIU does not work', () => {
  const problemOf = (type: string, key: string) =>
    criuProblemIn({ type: 'object', change: { type, key, text: () => 'it is too old' } } as never);
  expect(problemOf('put', 'tasks/logs/criu/i-1')).toBe('i-1 cannot run tasks with suspend, because it is too old');
  expect([problemOf('delete', 'tasks/logs/criu/i-1'), problemOf('put', 'tasks/logs/criu.1/1')]).toEqual([null, null]);
});
