import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { stripVTControlCharacters } from 'node:util';
import { MACHINE_MARK } from '@synkti/emulator';
import { describe, expect, it, onTestFinished } from 'vitest';
import { evaluateRehearsal, type RehearsalTimeline } from '../../src/checks/checks.ts';
import { LagWatch } from '../../src/checks/lag-watch.ts';
import { agentOf, REHEARSAL, taskOf, type Wait, waitedMs, workloadsOf } from '../../src/checks/waits.ts';
import { reportText } from '../../src/report/report.ts';
import { CALM, goodEvents, timelineOf } from '../story.ts';
import { goodFacts } from '../tasks/facts.ts';
import { factsWith } from '../tasks/own-facts.ts';
import { ownTask, SABOTAGES, worker } from './sabotages.ts';

const wait = (who: string, fromMs: number, toMs: number, ms = toMs - fromMs): Wait => ({ who, fromMs, toMs, ms });
const sabotaged = (id: string): RehearsalTimeline => SABOTAGES[id]?.[1](true) as RehearsalTimeline;
const lagging = (timeline: RehearsalTimeline, ...waits: Wait[]): RehearsalTimeline => ({
  ...timeline,
  lag: { waits, seesPrograms: true },
});
const checkOf = (timeline: RehearsalTimeline, id: string) =>
  evaluateRehearsal(timeline).checks.find((one) => one.id === id);

const TASK = taskOf('one', 'i-a');
const STARTING = {
  startedMs: 7_000,
  stop: { notified: false, marked: false, signal: 'SIGTERM', saveMs: 5 },
  checkpoint: { contents: { files: 0, digest: '' } },
};
/** A request fails at 12 s, during a drain. The replacement serves at 15 s. */
function request(reason: string, tookMs: number): RehearsalTimeline {
  const failures = [{ startedMs: 12_000, endedMs: 12_000 + tookMs, reason }];
  const timeline = timelineOf(goodEvents(), { traffic: { ...CALM, failed: 1, failures } });
  return { ...timeline, limits: { ...timeline.limits, lagMs: 3_000 } };
}

const KILLED = { stop: { killed: true, marked: false, saveMs: 100_000 }, upload: null, checkpoint: null };

const UNREPORTED = timelineOf(goodEvents().filter(({ type }) => type !== 'drain-report'));

/** The node is terminated at 16 s, before it has seen the end of the task. */
function leftBehind(wasSignaled: boolean): RehearsalTimeline {
  const facts = factsWith({ noticeMs: 6_000, end: 'lost', stop: null, upload: { uploadMs: 10_000 }, checkpoint: null });
  const isKept = (code: string): boolean => code === 'task-started' || (wasSignaled && code === 'task-evacuated');
  const tasks = facts.tasks.map((task) => ({ ...task, events: task.events.filter(({ code }) => isKept(code)) }));
  return timelineOf(goodEvents(), { tasks: goodFacts({ own: { ...facts, tasks } }) });
}

/** A failed check, the least lag that explains it, and a lag that does not. */
const CASES: readonly (readonly [id: string, timeline: RehearsalTimeline, enough: Wait, tooLittle: Wait])[] = [
  [
    'no-failed-request',
    sabotaged('no-failed-request'),
    wait(REHEARSAL, 11_000, 11_500),
    wait(REHEARSAL, 11_600, 12_099),
  ],
  ['no-other-failure', sabotaged('no-other-failure'), wait(REHEARSAL, 50_050, 51_000), wait(REHEARSAL, 46_000, 49_400)],
  ['outage-bounded', sabotaged('outage-bounded'), wait(REHEARSAL, 11_000, 13_000), wait(REHEARSAL, 11_000, 12_900)],
  [
    'acts-at-once',
    sabotaged('acts-at-once'),
    wait(agentOf('i-a'), 10_000, 11_000),
    wait(agentOf('i-b'), 10_000, 13_000),
  ],
  [
    'drained-in-time',
    sabotaged('drained-in-time'),
    wait(agentOf('i-a'), 28_000, 29_000),
    wait(agentOf('i-a'), 12_000, 27_900),
  ],
  ['drained-in-time', UNREPORTED, wait(REHEARSAL, 29_200, 30_000), wait(REHEARSAL, 12_000, 26_700)],
  ['drained-in-time', UNREPORTED, wait(agentOf('i-a'), 26_000, 26_800), wait(agentOf('i-b'), 10_000, 30_000)],
  ['saves-complete', leftBehind(true), wait(REHEARSAL, 10_000, 11_250), wait(REHEARSAL, 5_000, 11_100)],
  ['tasks-resume', leftBehind(true), wait(agentOf('i-a'), 10_000, 11_250), wait(TASK, 10_000, 16_000)],
  ['saves-complete', leftBehind(false), wait(TASK, 10_000, 11_250), wait(agentOf('i-a'), 10_000, 16_000)],
  [
    'failure-detected',
    sabotaged('failure-detected'),
    wait(agentOf('i-b'), 12_000, 12_900),
    wait(agentOf('i-b'), 5_000, 10_800),
  ],
  ['fallback-acts', sabotaged('fallback-acts'), wait(REHEARSAL, 12_000, 13_000), wait(REHEARSAL, 12_000, 12_900)],
  ['tasks-resume', ownTask(STARTING)(true), wait(TASK, 7_000, 8_100), wait(TASK, 7_000, 8_000)],
  ['no-failed-request', request('503', 100), wait(agentOf('i-c'), 11_000, 14_000), wait(REHEARSAL, 11_000, 13_900)],
  ['no-failed-request', request('timeout', 5_000), wait(REHEARSAL, 12_000, 14_500), wait(REHEARSAL, 11_000, 14_400)],
  ['no-failed-request', request('502', 100), wait(REHEARSAL, 10_000, 12_000), wait(REHEARSAL, 10_100, 12_000)],
  ['leases-kept', sabotaged('leases-kept'), wait(REHEARSAL, 14_000, 17_000), wait(REHEARSAL, 14_000, 16_900)],
  ['redone-bounded', sabotaged('redone-bounded'), wait(REHEARSAL, 1_000, 8_000), wait(REHEARSAL, 1_000, 2_500)],
  ['answers-flow', sabotaged('answers-flow'), wait(REHEARSAL, 12_000, 13_000), wait(REHEARSAL, 12_000, 12_900)],
  [
    'stops-in-time',
    sabotaged('stops-in-time'),
    wait(workloadsOf('i-a'), 16_000, 17_000),
    wait(workloadsOf('i-a'), 15_000, 16_900),
  ],
  ['saves-complete', ownTask(KILLED)(true), wait(TASK, 10_000, 110_000, 20_000), wait(TASK, 10_000, 110_000, 19_000)],
  ['tasks-resume', ownTask(KILLED)(true), wait(TASK, 10_000, 30_000), wait(taskOf('two', 'i-a'), 10_000, 110_000)],
  [
    'saves-complete',
    ownTask({ end: 'lost', upload: null })(true),
    wait(agentOf('i-a'), 3_000, 5_500),
    wait(agentOf('i-a'), 3_000, 5_400),
  ],
  [
    'saves-complete',
    ownTask({ noticeMs: 12_000, upload: null })(true),
    wait(agentOf('i-a'), 12_000, 14_000),
    wait(TASK, 10_000, 22_000),
  ],
  [
    'fits-real-notice',
    ownTask({ stop: { saveMs: 105_000 } })(true),
    wait(TASK, 10_000, 31_000),
    wait(agentOf('i-a'), 10_000, 99_000),
  ],
];

describe('the lag of the machine', () => {
  it.each(CASES)('can explain %s, which still fails', (id, timeline, enough, tooLittle) => {
    const explained = checkOf(lagging(timeline, enough), id);
    expect(explained).toMatchObject({ state: 'fail', tooBusy: true });
    expect(explained?.because[0]).toContain(`this machine was too busy: ${enough.who} waited`);
    expect(evaluateRehearsal(lagging(timeline, enough)).passed).toBe(false);
    expect(checkOf(lagging(timeline, tooLittle), id)).toEqual(checkOf(timeline, id));
  });

  it('of the emulator explains a slow save only if the lag of the task is unknown, or the machine stood still', () => {
    const killed = ownTask(KILLED)(true);
    const waits = Array.from({ length: 50 }, (_, n) => wait(REHEARSAL, 10_000 + 2_000 * n, 11_500 + 2_000 * n));
    expect(checkOf(lagging(killed, ...waits), 'saves-complete')?.tooBusy).toBeUndefined();
    expect(checkOf({ ...killed, lag: { waits, seesPrograms: false } }, 'saves-complete')?.tooBusy).toBe(true);
    expect(checkOf(lagging(killed, wait(REHEARSAL, 50_000, 70_000)), 'saves-complete')?.tooBusy).toBe(true);
  });

  it('explains a save that had less time because its signal came late', () => {
    const own = { ...factsWith(KILLED), notices: [{ instanceId: 'i-a', atMs: -20_000, deadlineMs: 110_000 }] };
    const late = timelineOf(goodEvents(), { tasks: goodFacts({ own }) });
    expect(checkOf(lagging(late, wait(REHEARSAL, -20_000, 0)), 'saves-complete')?.tooBusy).toBe(true);
    expect(checkOf(lagging(late, wait(REHEARSAL, -20_000, -1_000)), 'saves-complete')?.tooBusy).toBeUndefined();
  });

  const ALWAYS = [REHEARSAL, TASK, workloadsOf('i-a'), agentOf('i-a')].map((who) => wait(who, 0, 200_000));

  it.each([
    ['a crash during a save', 'saves-complete', ownTask({ stop: { marked: false, exitCode: 1 } })(true)],
    ['an empty checkpoint folder', 'tasks-resume', sabotaged('tasks-resume')],
    ['a worker without a handler', 'stops-in-time', worker({ isKilled: true, hasHandler: false })],
    ['a crash of a worker after its signal', 'stops-in-time', worker({ exitCode: 1 })],
    ['a failed task', 'tasks-succeed', sabotaged('tasks-succeed')],
    ['a wrong order', 'deregister-first', sabotaged('deregister-first')],
  ])('never explains %s', (_, id, timeline) => {
    expect(checkOf(timeline, id)?.state).toBe('fail');
    expect(checkOf(lagging(timeline, ...ALWAYS), id)).toEqual(checkOf(timeline, id));
  });

  it('changes no verdict', () => {
    for (const [id, [, run]] of Object.entries(SABOTAGES)) {
      expect(checkOf(lagging(run(true), ...ALWAYS), id)?.state, id).toBe('fail');
      expect(checkOf(lagging(run(false), ...ALWAYS), id), id).toEqual(checkOf(run(false), id));
    }
  });
});

describe('the report on a busy machine', () => {
  const run = {
    seed: '1',
    scenario: '',
    nodes: 1,
    wallMs: 1,
    noticeMs: 120_000,
    loadPerCore: 4,
    calls: [],
    troubles: [],
  };
  const figures = { ...run, memoryMiB: null, agentMemoryMiB: null, pauseP99Ms: 1, pauseMaxMs: 900 };
  const textOf = (timeline: RehearsalTimeline): string =>
    stripVTControlCharacters(reportText(evaluateRehearsal(timeline), figures, timeline)).replace(/\s+/g, ' ');
  const killed = ownTask(KILLED)(true);

  it('blames the machine, and gives no advice about the program, if the task waited', () => {
    const text = textOf(lagging(killed, wait(TASK, 10_000, 110_000, 60_000)));
    expect(text).toMatch(/BUSY A task that is stopped .* the task one on i-a waited 60.0 s .* killed 100.0 s after/);
    expect(text).toMatch(/Close other programs.*This machine was too busy to judge 2 of \d+ checks/);
    expect(text).not.toMatch(/FAIL|Save faster/);
  });

  it('blames only the program if its task did not wait', () => {
    const text = textOf(lagging(killed));
    expect(text).toMatch(/FAIL A task that is stopped .* Save faster/);
    expect(text).not.toMatch(/busy/i);
  });

  it('names a late replacement as the cause of 503, but not of other failures', () => {
    expect(textOf(request('503', 100))).toMatch(/a replacement served 5.0 s after .* after 0.7 s. .* --notice 120s/);
    expect(textOf(request('502', 100))).not.toContain('no node served');
  });

  it('counts the failed checks apart from those that it could not judge', () => {
    const both = { ...killed, brokenInvariants: [{ statement: 'A', reporters: ['i-a'] }] };
    expect(textOf(lagging(both, wait(TASK, 10_000, 110_000)))).toMatch(
      / 1 of \d+ checks failed, and 2 could not be judged/,
    );
  });

  it('names both causes if the waits of the task are unknown', () => {
    expect(textOf({ ...killed, lag: { waits: [], seesPrograms: false } })).toMatch(/machine was busy.*Save faster/);
  });
});

describe('the watch', () => {
  it('sees a pause of its own process', async () => {
    const watch = new LagWatch('no-run', true);
    const fromMs = Date.now();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400);
    await new Promise((resolve) => setTimeout(resolve, 1));
    const { waits, seesPrograms } = watch.stop();
    expect(waitedMs(waits, REHEARSAL, fromMs, Date.now())).toBeGreaterThanOrEqual(290);
    expect(seesPrograms).toBe(false);
  });

  it.skipIf(!existsSync('/proc/self/schedstat'))(
    'sees tasks wait for a processor, but not one that sleeps',
    async () => {
      const run = `lag-${process.pid}`;
      const start = (id: string, script: string): void => {
        const env = { PATH: process.env.PATH, [MACHINE_MARK]: `${run}/i-a`, SYNKTI_TASK_ID: id };
        const child = spawn('sh', ['-c', script], { env, stdio: 'ignore' });
        onTestFinished(() => void child.kill('SIGKILL'));
      };
      const watch = new LagWatch(run, true);
      start('asleep', 'exec sleep 600');
      // One process more than there are processors must wait.
      for (let count = 0; count <= availableParallelism(); count++) start('busy', 'while kill -0 $PPID; do :; done');
      const totalMs = (id: string): number => waitedMs(watch.facts.waits, taskOf(id, 'i-a'), 0, Date.now());
      onTestFinished(() => void watch.stop());
      while (totalMs('busy') < 300 + 2 * totalMs('asleep')) await new Promise((resolve) => setTimeout(resolve, 100));
      expect(watch.stop().seesPrograms).toBe(true);
    },
  );
});
