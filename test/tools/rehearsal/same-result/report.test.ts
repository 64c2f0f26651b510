import { describe, expect, it } from 'vitest';
import type { Attempt } from '../../../../core/tasks/queue/task.js';
import type { RunFigures } from '../../../../tools/rehearsal/report/figures.js';
import { compareResults } from '../../../../tools/rehearsal/same-result/compare.js';
import { type RunKind, sameResultReport } from '../../../../tools/rehearsal/same-result/report.js';
import type { Results } from '../../../../tools/rehearsal/same-result/results.js';
import { readSameResult } from '../../../../tools/rehearsal/same-result/settings.js';
import type { OwnTask } from '../../../../tools/rehearsal/tasks/own/facts.js';
import { goodEvents, timelineOf } from '../story.js';
import { goodFacts } from '../tasks/facts.js';
import { factsWith } from '../tasks/own-facts.js';
import { interrupted, lineOf, undisturbed } from './tasks.js';

type Texts = Readonly<Record<string, string>>;

const resultsOf = (...tasks: readonly (readonly [OwnTask, Texts])[]): Results => ({
  tasks: tasks.map(([task]) => task),
  files: new Map(
    tasks.map(([{ key }, texts]) => [
      key,
      new Map(
        Object.entries(texts).map(([path, text]) => [path, { sha256: text, bytes: text.length, lines: text.length }]),
      ),
    ]),
  ),
});

function judge(first: Results, disturbed: Results, second: Results | null = null, exclude: readonly string[] = []) {
  const isExcluded =
    readSameResult({ sameResult: true, taskFile: 'tasks.jsonl', exclude })?.isExcluded ?? (() => false);
  const compared = compareResults(disturbed, first, second, isExcluded).map((one) => ({
    ...one,
    firstDifference: null,
  }));
  const runOf = (kind: RunKind, { tasks }: Results) => ({
    kind,
    timeline: { ...timelineOf(goodEvents()), tasks: { ...goodFacts(), own: { ...factsWith(), tasks } } },
    figures: { wallMs: 1, troubles: [] } as unknown as RunFigures,
  });
  const runs = [runOf('undisturbed', first), runOf('notice', disturbed), runOf('crash', disturbed)];
  const { report, text, caveat } = sameResultReport({
    runs,
    comparisons: { notice: compared, crash: compared },
    intervals: new Map(),
  });
  const [check] = report.checks;
  return {
    state: check?.state,
    why: check?.because.join('\n'),
    passed: report.passed,
    text: text.replaceAll('\n', ' '),
    caveat,
  };
}

const usual = undisturbed(15_000);
const judgeFiles = (first: Texts, disturbed: Texts, second = first, exclude: readonly string[] = []) =>
  judge(resultsOf([usual, first]), resultsOf([interrupted(), disturbed]), resultsOf([usual, second]), exclude);

describe('the comparison of results', () => {
  it('passes equal files, and measures the repeated work', () => {
    expect(judgeFiles({ a: '1' }, { a: '1' })).toMatchObject({
      state: 'pass',
      passed: true,
      caveat: null,
      text: expect.stringMatching(/With a crash +1 of 1 +1 +2\.0 s of 15\.0 s/),
    });
  });

  it('says in the verdict if a task takes its whole time again after a restore', () => {
    const attempts = interrupted().lease?.attempts.map((one) =>
      one.end === 'done' ? { ...one, endedMs: one.startedMs + 15_000 } : one,
    );
    const slow = interrupted({ lease: { attempts: attempts as Attempt[] } });
    expect(judge(resultsOf([usual, { a: '1' }]), resultsOf([slow, { a: '1' }]))).toMatchObject({
      caveat: 'one.1 may not continue from a checkpoint',
      text: expect.stringContaining('12.0 s of 15.0 s'),
    });
  });

  it('names the files that are different, missing, and added', () => {
    expect(judgeFiles({ a: '1', b: '1', c: '1' }, { a: '2', c: '1', d: '1' })).toMatchObject({
      passed: false,
      why: 'one.1: Different: a. Missing: b. Added: d.',
    });
  });

  it('leaves out files whose contents or names also change without a fault, and says so in the verdict', () => {
    const files = (time: string) => ({ a: '1', log: time, [`events.${time}`]: 'x' });
    const result = judgeFiles(files('100'), files('3'), files('200'));
    expect(result).toMatchObject({ state: 'pass', caveat: '2 outputs could not be compared' });
    expect(result.text).toMatch(/Not comparable, .*: events.100, events.200, events.3, log\. Of these, check log:/);
  });

  it('fails if a file that is not comparable is missing', () => {
    expect(judgeFiles({ a: '1', model: '1' }, { a: '1' }, { a: '1', model: '2' }).why).toContain('Missing: model.');
  });

  it.each(['*.log', 'logs', 'logs/', './logs/run.log'])('leaves out what --exclude %s matches', (pattern) => {
    const result = judgeFiles({ a: '1', 'logs/run.log': '1' }, { a: '1', 'logs/run.log': '2' }, undefined, [pattern]);
    expect(result).toMatchObject({ state: 'pass', text: expect.stringContaining('Excluded: logs/run.log.') });
  });

  it('fails for another exit code', () => {
    const attempts = interrupted().lease?.attempts.map((one) => ({ ...one, exitCode: 3 })) as Attempt[];
    const failed = interrupted({ lease: { state: 'failed', attempts } });
    expect(judge(resultsOf([usual, { a: '1' }]), resultsOf([failed, {}])).why).toMatch(/^one.1 exited with code 3\./);
  });
});

describe('a comparison that shows nothing does not pass', () => {
  const provided = (files: number, paths: readonly string[]): Results => {
    const output = { fencingToken: 1, files: 1, bytes: 1, unchanged: { files, paths } };
    return resultsOf([{ ...usual, lease: usual.lease && { ...usual.lease, output } }, { 'main.py': 'x' }]);
  };
  const resumed = resultsOf([interrupted(), { 'main.py': 'x' }]);

  it.each([
    ['no files', judgeFiles({}, {}), 'Add "output"'],
    ['only empty files', judgeFiles({ done: '' }, { done: '' }), 'only its exit code'],
    ['only random files', judgeFiles({ a: '1' }, { a: '2' }, { a: '3' }), 'random seeds'],
    ['only excluded files', judgeFiles({ a: '1' }, { a: '1' }, undefined, ['*']), 'Exclude less'],
    ['only the submitted files', judge(provided(1, ['main.py']), resumed), 'only its exit code'],
    ['submitted files that the lease does not name', judge(provided(1, []), resumed), 'only its exit code'],
    ['no interruption', judge(resultsOf([usual, { a: '1' }]), resultsOf([usual, { a: '1' }])), 'No notice stopped'],
    [
      'no restore',
      judge(resultsOf([usual, { a: '1' }]), resultsOf([interrupted({ checkpoint: null }), { a: '1' }])),
      'had saved nothing',
    ],
  ])('with %s', (_, result, reason) => {
    expect(result).toMatchObject({ state: 'fail', passed: false, why: expect.stringContaining(reason) });
  });

  it('unless a task that comes after the interrupted one has a result', () => {
    const stateWith = (...after: string[]) => {
      const other = [{ ...usual, key: 'two.1', line: lineOf('two', ...after) }, { a: '1' }] as const;
      return judge(resultsOf([usual, {}], other), resultsOf([interrupted(), {}], other));
    };
    expect(stateWith('one')).toMatchObject({ state: 'pass', caveat: 'two was not tested with both faults' });
    expect(stateWith().state).toBe('fail');
  });
});

it.each([
  [{ sameResult: true }, 'Add --task-file'],
  [{ sameResult: true, taskFile: 'a', kill: ['0@1s'] }, 'chooses its own faults'],
  [{ sameResult: true, taskFile: 'a', compare: true }, 'Cannot combine --same-result and --compare.'],
  [{ exclude: ['a'] }, '--exclude needs --same-result'],
])('refuses the flags %j', (flags, message) => expect(() => readSameResult(flags)).toThrow(message));
