import { describeInterference } from '@synkti/agent/tasks/checkpoint/busy-files';
import { Interference } from '@synkti/agent/tasks/checkpoint/staging';
import { describe, expect, it } from 'vitest';
import { evaluateRehearsal } from '../../src/checks/checks.ts';
import { type OwnTaskCheckId, ownTaskFindings } from '../../src/tasks/own/checks.ts';
import type { OwnTaskFacts } from '../../src/tasks/own/facts.ts';
import { ownTasksText } from '../../src/tasks/own/report.ts';
import { tasksJson } from '../../src/tasks/report.ts';
import { goodEvents, timelineOf } from '../story.ts';
import { attempt, goodFacts } from './facts.ts';
import { type Changes, event, factsWith, NOTICE_AT_MS } from './own-facts.ts';

const MIB = 1_048_576;

/** The reasons of the failed checks. */
const failures = (changes: Changes): Partial<Record<OwnTaskCheckId, string>> =>
  Object.fromEntries(
    Object.entries(ownTaskFindings(factsWith(changes))).flatMap(([id, finding]) =>
      finding === null || finding.because.length === 0 ? [] : [[id, finding.because.join(' ')]],
    ),
  );
const text = (changes: Changes): string => ownTasksText(factsWith(changes), 6_000).join(' ').replace(/\s+/g, ' ');
const says = (part: string | RegExp) => expect.stringMatching(part);

const EMPTY = { contents: { files: 0, digest: '' } };
const LOST = { upload: null, checkpoint: null };
const NODE_FAILURE: Changes = { noticeMs: null, end: 'lost', stop: null, upload: null };
const UNHANDLED = { notified: false, marked: false, signal: 'SIGTERM', saveMs: 5 };

describe("the checks of the user's tasks", () => {
  it.each<[string, Changes]>([
    ['saves when it is notified', {}],
    ['saves and exits without a marker', { stop: { marked: false, exitCode: 0 }, checkpoint: { isConfirmed: false } }],
    ['saves, and is then killed because it does not exit', { stop: { killed: true } }],
    ['has no handler, but regular checkpoints', { stop: UNHANDLED }],
    ['continues from a regular checkpoint after a node failure', NODE_FAILURE],
    ['had only just started', { startedMs: NOTICE_AT_MS - 300, stop: UNHANDLED, checkpoint: EMPTY }],
    ['has no checkpoint folder', { task: { checkpoint: null }, stop: UNHANDLED, plan: 'restart', ...LOST }],
  ])('pass for a task that %s', (_, changes) => {
    expect(failures(changes)).toEqual({});
  });

  it('prove nothing about a task that is interrupted during its start, and the report says so', () => {
    const starting = { startedMs: NOTICE_AT_MS - 300, stop: UNHANDLED, checkpoint: EMPTY };
    expect(ownTaskFindings(factsWith(starting))['saves-complete']).toBeNull();
    expect(text(starting)).toContain('during their start, so their checkpoints are untested: one.1');
    expect(text({ startedMs: starting.startedMs })).not.toContain('untested');
  });

  it('fail if a node failure follows a missed save, and say what a disk without reflinks cannot show', () => {
    const why = describeInterference(new Interference('db'), false, false);
    const missed = event(5_000, 1, 'checkpoint-failed', { why, isRestless: true });
    const noReflinks = event(4_000, 1, 'checkpoint-no-reflinks');
    const onXfs = failures({ ...NODE_FAILURE, events: [missed] });
    expect(onXfs).toEqual({ 'saves-complete': says(/last save was missed.*"db".*--checkpoint-pause[^.]*\.$/) });
    expect(failures({ ...NODE_FAILURE, events: [noReflinks, missed] })).toEqual({
      'saves-complete': says('no reflinks.*cannot show'),
    });
    // The save after a notice has lost nothing, but the next node may get no notice.
    const recovered = { events: [noReflinks, missed, event(12_500, 1, 'checkpoint-saved', { seq: 1, last: true })] };
    expect(failures(recovered)).toEqual({});
    expect(text(recovered)).toMatch(/Regular saves were missed.*one\.1.*no reflinks/);
    expect(text({})).not.toMatch(/missed|reflinks/);
  });

  it('name a save that never ended, and advise no interval that is longer', () => {
    const events = [event(5_000, 1, 'checkpoint-overdue', { why: 'saving it takes longer than 3s' })];
    const lost = { ...NODE_FAILURE, checkpoint: null };
    expect(failures({ ...lost, events })['tasks-resume']).toMatch(/No regular save succeeded: saving it takes longer/);
    expect(text({ ...lost, events })).toContain('Regular saves were missed');
    const checkpoint = { folder: 'ck', intervalMs: 3_000, notify: { by: 'none' } } as const;
    expect(failures({ ...lost, task: { checkpoint } })['tasks-resume']).toMatch(/save regularly to "ck"\.$/);
  });

  it('fail for a failed task, and with them the rehearsal', () => {
    const attempts = [{ ...attempt(1, 'i-a', 'failed'), exitCode: 3 }];
    const changes = { lease: { state: 'failed', attempts, tail: 'a\nKeyError: step\n' } } as const;
    expect(failures(changes)).toEqual({
      'tasks-succeed': says('one.1 failed with exit code 3: "KeyError: step". Fix'),
    });
    const passes = (own: OwnTaskFacts) =>
      evaluateRehearsal(timelineOf(goodEvents(), { tasks: goodFacts({ own }), traffic: null })).passed;
    expect([passes(factsWith()), passes(factsWith(changes))]).toEqual([true, false]);
  });

  it.each([
    ['SIGKILL', { killed: true }, 'was killed 2.0 s after the first signal, before it had saved'],
    ['SIGTERM', { signal: 'SIGTERM' }, 'SIGTERM ended the program 2.0 s after the notification'],
    ['SIGTERM below a shell', { exitCode: 143 }, 'SIGTERM ended the program'],
    ['a crash', { exitCode: 1 }, 'the program exited 2.0 s after the notification, without a new checkpoint'],
  ])('fail if %s comes before the save, although an older checkpoint exists', (_, stop, reason) => {
    expect(failures({ stop: { ...stop, marked: false } })).toEqual({ 'saves-complete': says(reason) });
  });

  it('fail if the node ends while the program runs', () => {
    expect(failures({ noticeMs: 2_000, end: 'lost', stop: null, upload: null })).toEqual({
      'saves-complete': says('the node ended while the program still ran'),
    });
  });

  it('blame the short lease, and not the program, if it expires during the notice', () => {
    expect(failures({ noticeMs: 6_000, end: 'lost', upload: null })).toEqual({
      'saves-complete': says('lease .* add --notice 120s'),
    });
  });

  it.each<[string, Changes, string]>([
    [
      'fails',
      { events: [event(99_000, 1, 'checkpoint-failed', { why: 'not enough time', isLate: true })] },
      'failed: not enough time. Write a smaller',
    ],
    ['is not in the lease', { upload: { seq: 2 } }, 'ended too late'],
    [
      'has an older state',
      { upload: null, events: [event(12_100, 1, 'checkpoint-saved', { seq: 1, uploadMs: 5_000 })] },
      'did not complete',
    ],
    ['never ends', { upload: null }, 'its upload did not complete'],
  ])('fail if the final upload %s, although an older checkpoint exists', (_, changes, reason) => {
    expect(failures(changes)).toEqual({ 'saves-complete': says(reason) });
  });

  it.each<[string, Changes, string]>([
    ['an empty folder', { stop: UNHANDLED, checkpoint: EMPTY }, 'The folder "ck" was empty'],
    ['a lost upload', LOST, 'The upload of its checkpoint was lost'],
    ['a skipped upload', { ...LOST, stop: UNHANDLED, plan: 'restart' }, 'The upload of its checkpoint was lost'],
    ['an early node failure', { ...NODE_FAILURE, checkpoint: null }, 'failed without notice .* interval \\(10m\\)'],
  ])('fail if the task starts from nothing after %s', (_, changes, reason) => {
    expect(failures(changes)['tasks-resume']).toMatch(new RegExp(`execution 2 started from nothing.*${reason}`));
  });

  it('fail if the progress shows that the program ignored its checkpoint', () => {
    expect(failures({ task: { lowestProgress: new Map([[2, 0.02]]) } })).toEqual({
      'tasks-resume': says('a checkpoint at 40%, but then reported 2%'),
    });
  });

  it("use the bucket alone if the agents' logs are missing", () => {
    expect(failures({ task: { events: [] } })).toEqual({});
    expect(failures({ task: { events: [] }, checkpoint: EMPTY })).toHaveProperty('tasks-resume');
  });

  it.each([
    ['was not uploaded', undefined, 0, 'its node did not upload the folder "out"'],
    ['is empty', 0, 0, '"out" was empty'],
    ['is incomplete', 3, 2, 'wrote 3 files \\(3 B\\), but the bucket has 2'],
    ['is complete', 3, 3, null],
  ])('judge an output that %s', (_, inLease, files, reason) => {
    const output = inLease === undefined ? {} : { output: { fencingToken: 2, files: inLease, bytes: inLease } };
    expect(failures({ lease: output, task: { output: 'out', outputFiles: { files, bytes: files } } })).toEqual(
      reason === null ? {} : { 'outputs-stored': says(reason) },
    );
  });
});

describe('the comparison with a real node', () => {
  it('says that a real node would have waited longer', () => {
    const stop = { marked: false, killed: true };
    const short = failures({ noticeMs: 6_000, stop: { ...stop, saveMs: 3_000 } });
    expect(short['saves-complete']).toMatch(/A real node would have waited up to .* add --notice 120s/);
    const long = failures({ noticeMs: 600_000, stop: { ...stop, saveMs: 500_000 } });
    expect(long['saves-complete']).toContain('A real node waits only');
  });

  it.each<[Changes, string]>([
    [{ stop: { saveMs: 150_000 } }, 'the save took 150.0 s, but a real node would have ended the program after 69.9 s'],
    [{ upload: { uploadMs: 130_000 } }, 'the save and the upload took 132.0 s, but a real node would have ended'],
  ])('fails a save that needed a longer notice than the real one', (changes, reason) => {
    expect(failures({ noticeMs: 300_000, ...changes })).toEqual({ 'fits-real-notice': says(reason) });
    expect(text({ noticeMs: 300_000, ...changes })).toContain('This does not fit a real notice.');
  });

  it('names the upload rate that a large checkpoint needs', () => {
    expect(text({ upload: { bytes: 11_000 * MIB } })).toMatch(/if the node uploads at least 1\d\d MiB\/s/);
  });

  it('names the shortened times, and paths that differ', () => {
    expect(text({})).not.toContain('The notice lasted');
    expect(text({ noticeMs: 6_000 })).toContain('The notice lasted 6.0 s. A real one lasts 120.0 s');
    expect(text(NODE_FAILURE)).toContain('Real nodes wait 60.0 s');
    expect(text({ events: [event(0, 2, 'task-path-differs')] })).toContain('of one.1 had another working folder');
  });
});

describe("the report of the user's tasks", () => {
  it('has the times of each execution', () => {
    expect(text({})).toBe(
      'Executions of one.1: 1. Interrupted after 10.0 s. The save took 2.0 s. The upload of 100 B took 0.5 s. This fits a real notice. ' +
        '2. Started with a checkpoint (1 file, 100 B). Done after 5.0 s.',
    );
    const executions = [{ saveMs: 2_000, uploadMs: 500, fitsRealNotice: true }, { resumed: true }];
    expect(tasksJson(goodFacts({ own: factsWith() }))).toMatchObject({ each: [{ resumed: 1, executions }, {}] });
  });

  it('says that a task was interrupted, also if that happened during its setup', () => {
    const facts = factsWith({});
    const tasks = facts.tasks.map((task) => ({ ...task, events: task.events.filter((one) => one.fencingToken > 1) }));
    const report = ownTasksText({ ...facts, tasks }, 6_000)
      .join(' ')
      .replace(/\s+/g, ' ');
    expect(report).toContain('Interrupted during their start, so their checkpoints are untested: one.1');
    expect(report).not.toContain('Not interrupted');
  });

  it('says when no interruption tested a checkpoint', () => {
    const calm = { lease: { attempts: [attempt(2, 'i-b', 'done')] } };
    expect(text(calm)).toContain('Not interrupted, so their checkpoints are untested: one.1');
    expect(ownTaskFindings(factsWith(calm))).toMatchObject({ 'saves-complete': null, 'tasks-resume': null });
  });
});

it.each([
  ['another node takes over', [], '3.0 s'],
  ['its own node reports a problem', [event(NOTICE_AT_MS, 1, 'task-failed')], '10.0 s'],
])('counts only the time of the program as lost work if %s', (_, failure, lost) => {
  // The lease was claimed at 0 s, and has recorded 10 s of lost work.
  const events = [event(7_000, 1, 'task-started', { restored: null }), ...failure];
  expect(text({ ...LOST, end: 'lost', noticeMs: null, stop: null, events })).toContain(` ${lost} of work were lost.`);
});
