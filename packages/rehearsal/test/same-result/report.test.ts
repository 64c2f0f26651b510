import type { Attempt } from '@synkti/core/tasks/queue/task';
import { describe, expect, it } from 'vitest';
import type { Wait } from '../../src/checks/waits.ts';
import type { RunFigures } from '../../src/report/figures.ts';
import { compareResults } from '../../src/same-result/compare.ts';
import type { RunKind } from '../../src/same-result/facts.ts';
import { sameResultReport } from '../../src/same-result/report.ts';
import { LAST_LINE, LOG, type Results } from '../../src/same-result/results.ts';
import { readSameResult } from '../../src/same-result/settings.ts';
import type { OwnTask } from '../../src/tasks/own/facts.ts';
import { goodEvents, timelineOf } from '../story.ts';
import { goodFacts } from '../tasks/facts.ts';
import { factsWith } from '../tasks/own-facts.ts';
import { interrupted, lineOf, undisturbed } from './tasks.ts';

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

function judge(
  first: Results,
  disturbed: Results,
  second: Results | null = null,
  exclude: readonly string[] = [],
  { waits = [] as Wait[], alsoWithoutFault = false } = {},
) {
  const isExcluded =
    readSameResult({ sameResult: true, taskFile: 'tasks.jsonl', exclude })?.isExcluded ?? (() => false);
  const compared = compareResults(disturbed, first, second, { isExcluded, textOf: ({ sha256 }) => sha256 }).map(
    (one) => ({
      ...one,
      firstDifference: null,
    }),
  );
  const runOf = (kind: RunKind, { tasks }: Results) => ({
    kind,
    timeline: {
      ...timelineOf(goodEvents()),
      lag: { waits, seesPrograms: true },
      tasks: { ...goodFacts(), own: { ...factsWith(), tasks } },
    },
    figures: { wallMs: 1, troubles: [] } as unknown as RunFigures,
  });
  const runs = [runOf('undisturbed', first), runOf('notice', disturbed), runOf('crash', disturbed)];
  const { report, text, caveat } = sameResultReport({
    runs,
    comparisons: { undisturbed: alsoWithoutFault ? compared : [], notice: compared, crash: compared },
    intervals: new Map(),
    needingSaves: [],
  });
  const [check] = report.checks;
  return {
    checks: report.checks,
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

function judgePrinted(line: string) {
  const texts = { [LAST_LINE]: line };
  return judge(resultsOf([{ ...usual, output: null }, texts]), resultsOf([{ ...interrupted(), output: null }, texts]));
}

describe('the comparison of results', () => {
  it('passes equal files, and measures the repeated work', () => {
    expect(judgeFiles({ a: '1' }, { a: '1' })).toMatchObject({
      state: 'pass',
      passed: true,
      caveat: null,
      text: expect.stringMatching(/With a crash +1 of 1 +1 +2\.0 s of 15\.0 s/),
    });
  });

  it('does not pass a task that takes its whole time again after a restore', () => {
    const attempts = interrupted().lease?.attempts.map((one) =>
      one.end === 'done' ? { ...one, endedMs: one.startedMs + 15_000 } : one,
    );
    const slow = interrupted({ lease: { attempts: attempts as Attempt[] } });
    expect(judge(resultsOf([usual, { a: '1' }]), resultsOf([slow, { a: '1' }]))).toMatchObject({
      checks: expect.arrayContaining([
        expect.objectContaining({ id: 'uses-checkpoint', state: 'fail', figure: 'not proven' }),
      ]),
      text: expect.stringContaining('12.0 s of 15.0 s'),
    });
  });

  it('names the files that are different, missing, and added', () => {
    expect(judgeFiles({ a: '1', b: '1', c: '1' }, { a: '2', c: '1', d: '1' })).toMatchObject({
      passed: false,
      why: 'one.1: 1 file matches, but a differs, b is missing, and d is new.',
    });
  });

  it('leaves out files whose contents or names also change without a fault, and says so in the verdict', () => {
    const files = (time: string) => ({ a: '1', log: time, [`events.${time}`]: time });
    const result = judgeFiles(files('100'), files('3'), files('200'));
    expect(result).toMatchObject({ state: 'pass', caveat: '2 outputs of one.1 could not be compared' });
    expect(result.text).toMatch(/Not comparable, .*: events.100 .*, log .*\. Of these, check events.100, log:/);
    expect(result.text).toContain('If the result of one.1 is among them, it may be wrong. Set the random seeds');
  });

  it('fails if a file that is not comparable is missing', () => {
    expect(judgeFiles({ a: '1', model: '1' }, { a: '1' }, { a: '1', model: '2' }).why).toContain('model is missing.');
  });

  it.each(['*.log', 'logs', 'logs/', './logs/run.log'])('leaves out what --exclude %s matches', (pattern) => {
    const result = judgeFiles({ a: '1', 'logs/run.log': '1' }, { a: '1', 'logs/run.log': '2' }, undefined, [pattern]);
    expect(result).toMatchObject({ state: 'pass', text: expect.stringContaining('Excluded: logs/run.log.') });
  });

  it('suggests an exclusion only if that hides no wrong result', () => {
    const [logged, printed] = [
      (log: string) => ({ a: '1', 'a.log': log }),
      (sum: string) => ({ [LOG]: sum, [LAST_LINE]: '5' }),
    ];
    const both = (task: OwnTask, log: string, sum: string) =>
      resultsOf([task, logged(log)], [{ ...task, key: 'two.1', output: null }, printed(sum)]);
    const first = both(usual, 'a', 'sum 3');
    expect(judge(first, both(interrupted(), 'b', 'sum 3'), first).text).toContain('--exclude a.log');
    expect(judge(first, both(interrupted(), 'b', 'sum 2'), first).text).not.toContain('--exclude');
    expect(judge(first, both(interrupted(), 'a', 'sum 2'), first, ['(log)']).caveat).toBe(
      'only the last line of two.1 was compared',
    );
  });

  it('says in the verdict if only printed lines were compared', () => {
    expect(judgePrinted('20 steps')).toMatchObject({
      state: 'pass',
      caveat: 'only the last printed lines of one.1 were compared',
      text: expect.stringContaining('add "output"'),
    });
  });

  it('blames Synkti if a run with saves differs without any fault', () => {
    const plain = resultsOf([usual, { a: '2 parts' }]);
    const { checks } = judge(plain, resultsOf([usual, { a: '1 parts' }]), plain, [], { alsoWithoutFault: true });
    expect(checks[2]).toMatchObject({ state: 'fail', because: [expect.stringContaining('Synkti changed the result')] });
  });

  it('counts only what a fault has tested, and is BUSY if lag has kept the fault from a task', () => {
    const checkWith = (lagMs: number, a = '1', lengthMs = 15_000) => {
      const other = [
        { ...undisturbed(lengthMs), key: 'two.1', line: lineOf('two') },
        { a: '1', b: '1' },
      ] as const;
      const waits = [{ who: 'the rehearsal', fromMs: 0, toMs: 15_000, ms: lagMs }];
      return judge(resultsOf([usual, { a: '1' }], other), resultsOf([interrupted(), { a }], other), null, [], { waits })
        .checks[0];
    };
    expect(checkWith(100)).toMatchObject({ state: 'pass', figure: '1 output, 1 exit code' });
    expect(checkWith(9_000)).toMatchObject({ state: 'fail', tooBusy: true });
    expect(checkWith(9_000, '2')).not.toHaveProperty('tooBusy');
    expect(checkWith(9_000, '1', 2_000)?.state).toBe('pass');
  });

  it('fails for another exit code', () => {
    const attempts = interrupted().lease?.attempts.map((one) => ({ ...one, exitCode: 3 })) as Attempt[];
    const failed = interrupted({ lease: { state: 'failed', attempts } });
    expect(judge(resultsOf([usual, { a: '1' }]), resultsOf([failed, {}])).why).toMatch(
      /^one.1: the program exited with code 3,/,
    );
  });
});

describe('a result with a time in it', () => {
  const judgeTexts = (first: string, disturbed: string, second: string) =>
    judgeFiles({ r: first }, { r: disturbed }, { r: second });

  describe.each<[string, (x: number, s: number) => string]>([
    ['JSON', (x, s) => JSON.stringify({ x, seconds: s }, null, 2)],
    ['nested JSON', (x, s) => JSON.stringify({ x: [x], timing: { fit: s / 100 } })],
    ['JSON lines', (x, s) => `{"loss": NaN, "stepTime": ${s / 100}}\n{"loss": ${x}, "stepTime": 1}\n`],
    ['CSV', (x, s) => `step,x,elapsed\n1,5,0.1\n2,${x},${s / 100}\n`],
    ['names and values', (x, s) => `metric,value\nsum,${x}\nelapsed,${s}\n`],
    ['a list', (x, s) => `[${s}, ${x}]`],
    ['a sentence', (x, s) => `result ${x} in ${s / 100} s\ndone\n`],
    ['bare numbers', (x, s) => `${x} ${s} ${1_800_000_000 + s}\n`],
    ['dated lines', (x, s) => `2026-01-02 10:00:${Math.round(s)},123 sum=${x}\n`],
  ])('as %s', (_, write) => {
    it('passes if it is right', () =>
      expect(judgeTexts(write(7, 15.1), write(7, 11.2), write(7, 16.3))).toMatchObject({
        state: 'pass',
        caveat: null,
        text: expect.stringContaining('Equal except for times: r.'),
      }));

    it('fails if it is wrong', () =>
      expect(judgeTexts(write(7, 15.1), write(8, 11.2), write(7, 16.3)).why).toBe('one.1: r differs.'));
  });

  it('passes with a rounded duration that is equal without a fault, and names it', () => {
    const result = judgeTexts('{"x":1,"seconds":15}', '{"x":1,"seconds":4}', '{"x":1,"seconds":15}');
    expect(result).toMatchObject({ state: 'pass', caveat: '1 output of one.1 could not be compared' });
    expect(result.text).toContain('r (seconds: 4 instead of 15)');
  });

  it.each([
    ['a computed time', '{"n":1,"waitTime":3.14159}', '{"n":1,"waitTime":3.2}', '{"n":1,"waitTime":3.14159}'],
    ['a long integer', '[9007199254740993, "1s"]', '[9007199254740992, "2s"]', '[9007199254740993, "3s"]'],
    ['a lost row', 'n,time\n1,0.1\n2,0.2\n', 'n,time\n1,0.3\n', 'n,time\n1,0.4\n2,0.5\n'],
    ['a field beside a random one', '{"x":1,"id":"a"}', '{"x":2,"id":"b"}', '{"x":1,"id":"c"}'],
    ['other spaces', '1 2', '1  2', '1 2'],
  ])('fails for %s', (_, first, disturbed, second) =>
    expect(judgeTexts(first, disturbed, second).why).toBe('one.1: r differs.'),
  );

  it.each([
    ['settings beside a random result', '{"lr":1,"x":0.1}', '{"lr":1,"x":0.2}', '{"lr":1,"x":0.3}'],
    ['random values that are equal by chance', '[1,2]', '[3,4]', '[1,5]'],
    ['lines in a random order', 'a 1\nb 2\nc 3', 'c 3\na 1\nb 2', 'b 2\na 1\nc 3'],
    ['words alone', 'done in 15 s', 'done in 9 s', 'done in 16 s'],
  ])('finds neither a proof nor a difference in %s', (_, first, disturbed, second) =>
    expect(judgeTexts(first, disturbed, second).why).toContain('only its exit code'),
  );

  // The plain runs take 15 s, and the last execution after the fault takes 5 s.
  it.each([
    ['{"x":1,"runtime_ms":15000}', '{"x":1,"runtime_ms":5000}'],
    ['{"x":1,"minutes":0.2}', '{"x":1,"minutes":0.1}'],
    ['{"x":1,"wall_clock":15}', '{"x":1,"wall_clock":5}'],
    ['sum 7, Time (s): 15, PT15S', 'sum 7, Time (s): 5, PT5S'],
    ['| sum | seconds |\n| 7 | 15 |', '| sum | seconds |\n| 7 | 5 |'],
    ['sum 7, took 0:00:15', 'sum 7, took 0:00:04'],
    ['sum 7 in 0 min 14 s', 'sum 7 in 0 min 17 s'],
  ])('passes the measured time in %s', (plain, disturbed) =>
    expect(judgeTexts(plain, disturbed, plain).state).toBe('pass'),
  );

  it.each([
    ['{"n":1,"total_minutes":4875}', '{"n":1,"total_minutes":2000}', 'total_minutes'],
    ['{"n":1,"total_minutes":15}', '{"n":1,"total_minutes":5}', 'total_minutes'],
    ['{"n":1,"fit":{"eta":0.3}}', '{"n":1,"fit":{"eta":0.1}}', 'fit.eta'],
    ['{"n":1,"seconds":15}', '{"n":1,"seconds":90}', 'seconds'],
    ['{"n":1,"steps":15}', '{"n":1,"steps":5}', 'steps'],
    ['{"n":1,"date":"2020-05-01"}', '{"n":1,"date":"2020-05-02"}', 'date'],
    ['n,time\n1,40\n', 'n,time\n1,5\n', 'time'],
    ['n 1, mean latency 12.5 ms', 'n 1, mean latency 5.5 ms', 'mean latency'],
    ['n 1, speed 15 m/s', 'n 1, speed 5 m/s', 'speed'],
    ['1\n12:30', '1\n12:45', 'line 2'],
  ])('fails for %j and %j, unless the user excludes the field', (plain, disturbed, field) => {
    const pattern = `r\\[1\\]#${field}`;
    const judged = (text: string, ...exclude: string[]) =>
      judgeFiles({ 'r[1]': plain }, { 'r[1]': text }, undefined, exclude);
    expect(judged(disturbed)).toMatchObject({ state: 'fail', text: expect.not.stringContaining('--exclude') });
    expect(judged(disturbed, pattern)).toMatchObject({
      state: 'pass',
      text: expect.stringContaining(`Excluded: r[1]#${field}.`),
    });
    expect(judged(disturbed.replace('1', '2'), pattern).state).toBe('fail');
  });

  it('tells a result from a varying time with a similar name', () => {
    const text = (lap: number, wall: number) => `laps 3\nlap time ${lap} s\nwall time ${wall} s`;
    expect(judgeTexts(text(80, 15.1), text(70, 5), text(80, 15.2)).state).toBe('fail');
  });

  it('passes a time of day that the rehearsal has seen', () => {
    const attempts = interrupted().lease?.attempts.map((one) =>
      one.end === 'done' ? { ...one, endedMs: 125_000 } : one,
    );
    const plain = resultsOf([usual, { r: 'sum 7 at 1970-01-01 00:00' }]);
    const stateAt = (time: string) =>
      judge(
        plain,
        resultsOf([interrupted({ lease: { attempts: attempts as Attempt[] } }), { r: `sum 7 at 1970-01-01 ${time}` }]),
        plain,
      ).state;
    expect([stateAt('00:02'), stateAt('00:07')]).toEqual(['pass', 'fail']);
  });

  it('accepts that a log with times tells of the restart', () => {
    const files = (log: string) => ({ a: '1', 'train.log': log });
    expect(judgeFiles(files('10:00 at 0'), files('10:01 at 8'), files('10:02 at 0')).state).toBe('pass');
  });
});

it.each([
  ['', (_: number) => '{"lr":1}'],
  [', also with a time', (time: number) => `{"lr":1,"time":${time}}`],
])('takes no file for a proof that was finished before the fault%s', (_, config) => {
  const judgeWith = (text: string) => {
    const early = new Map([['one.1', new Map([['c', { sha256: text, text }]])]]);
    const disturbed = { ...resultsOf([interrupted(), { c: config(3) }]), early };
    return judge(resultsOf([usual, { c: config(1) }]), disturbed, resultsOf([usual, { c: config(4) }]));
  };
  expect(judgeWith(config(2)).why).toContain('it had finished c before the fault');
  expect(judgeWith('{"lr":0}').state).toBe('pass');
});

describe('a comparison that shows nothing does not pass', () => {
  const provided = (files: number, paths: readonly string[]): Results => {
    const output = { fencingToken: 1, files: 1, bytes: 1, unchanged: { files, paths } };
    return resultsOf([{ ...usual, lease: usual.lease && { ...usual.lease, output } }, { 'main.py': 'x' }]);
  };
  const resumed = resultsOf([interrupted(), { 'main.py': 'x' }]);

  it.each([
    ['no files', judgeFiles({}, {}), 'writes nothing'],
    ['neither files nor lines', judgePrinted(''), 'Add "output"'],
    ['only a last message', judgePrinted('Training finished'), 'prints no result'],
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
