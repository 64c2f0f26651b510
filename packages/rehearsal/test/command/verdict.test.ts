import { describe, expect, it } from 'vitest';
import { rehearsedFlags } from '../../src/command/flags.ts';
import { verdictOf } from '../../src/command/verdict.ts';
import { compareResults } from '../../src/same-result/compare.ts';
import { LAST_LINE, LOG, type Results } from '../../src/same-result/results.ts';
import { readExclusions } from '../../src/same-result/settings.ts';
import type { OwnTask } from '../../src/tasks/own/facts.ts';
import { interrupted, undisturbed } from '../same-result/tasks.ts';
import { execution, line } from '../same-result/traces.ts';

type Texts = Record<string, string>;

const stored = (text: string) => ({
  sha256: text,
  bytes: text.length,
  lines: text.split('\n').length - 1,
  isText: !text.includes('\0'),
});

const resultsOf = (task: OwnTask, texts: Texts): Results => ({
  tasks: [task],
  files: new Map([[task.key, new Map(Object.entries(texts).map(([path, text]) => [path, stored(text)]))]]),
});

/** Returns the verdict as one text. */
function judge(
  plain: Texts,
  faulted: Texts,
  {
    again = plain,
    task = interrupted(),
    first = undisturbed(15_000),
    allEndedMs = 1 as number | null,
    checks = [] as object[],
    outsideFiles = [] as string[],
    exclude = [] as string[],
    shares = [0.44, 0.95],
    traces = {} as Record<string, unknown>,
  } = {},
) {
  const reader = {
    isExcluded: (path: string) => path.startsWith('synkti-') || readExclusions(exclude)(path),
    textOf: ({ sha256 }: { sha256: string }) => (sha256.includes('\0') ? null : sha256),
  };
  const compared = compareResults(
    resultsOf(task, faulted),
    resultsOf(first, plain),
    resultsOf(first, again),
    reader,
  ).map((one) => ({ ...one, firstDifference: null }));
  const runs = Object.entries({ plain: first, notice: task, crash: task }).map(([kind, one]) => ({
    kind,
    trace: traces[kind],
    moments: shares.slice(0, kind === 'notice' ? 2 : 1).map((share, at) => ({ share, isLate: at > 0 })),
    timeline: { events: [], tasks: { allEndedMs, limitMs: 60_000, own: { tasks: [one] } } },
  }));
  const comparisons = { undisturbed: [], notice: compared, crash: compared };
  const { outcome, headline, fix, notCompared } = verdictOf({
    runs,
    comparisons,
    needingSaves: [],
    outsideFiles,
    results: new Map(
      Object.entries({ plain, repeated: again, notice: plain, crash: faulted }).map(([kind, texts]) => [
        kind,
        resultsOf(task, texts),
      ]),
    ),
    isExcluded: readExclusions(exclude),
    checks,
  } as never);
  return `${outcome}: ${headline} ${fix?.text ?? ''} ${JSON.stringify(fix?.flags ?? {})} not compared: ${notCompared}`;
}

const withLease = (task: OwnTask, change: object): OwnTask => ({
  ...task,
  lease: { ...task.lease, ...change } as never,
});

function losing(...paths: string[]): OwnTask {
  const task = interrupted();
  const attempts = task.lease?.attempts.map((one) => ({
    ...one,
    checkpoints: {},
    filesAtRisk: { files: paths.length, paths },
  }));
  return withLease(task, { attempts, checkpoint: { bytes: 1 } });
}

const MODEL = { model: '\0a' };
const varying = (path: string, options = {}) =>
  judge({ ...MODEL, [path]: '\0x' }, { ...MODEL, [path]: '\0y' }, { again: { ...MODEL, [path]: '\0z' }, ...options });

it('passes equal results, and names the logs that it could not compare', () => {
  expect(judge(MODEL, MODEL)).toMatch(
    /^passed.*notice at 44% and 95% .* crash at 44% of the run\. Other.*tested\. {2}\{\}/,
  );
  expect(judge(MODEL, MODEL, { shares: [0.44] })).toMatch(/^passed.*no interruption came late.*best score/);
  for (const path of ['train.log', 'runs/events.out.tfevents.1', LAST_LINE])
    expect(varying(path)).toMatch(/^passed.*not compared: ./);
});

it('proves nothing if a result differs in every run, or if there is none', () => {
  expect(varying('best.pt')).toMatch(/^unproven.*random seeds.*"exclude":\["best.pt"\]/);
  expect(judge({ a: '\0x' }, { a: '\0y' }, { again: { a: '\0z' } })).toMatch(/^unproven.*random seeds.* {} not/);
  expect(judge({}, {})).toMatch(/^unproven.*nothing to compare/);
  expect(judge(MODEL, MODEL, { task: undisturbed(15_000) })).toMatch(/^unproven.*ended before/);
  expect(judge(MODEL, MODEL, { allEndedMs: null })).toMatch(/^unproven.*within 1m.*"taskLimit":"4m"/);
});

it('fails if a file that cannot be compared was lost, or has lost lines', () => {
  expect(varying('train.log', { task: losing('train.log') })).toMatch(/^failed.*loses files.*"checkpoint":"\."/);
  expect(varying('train.log', { task: losing('model') })).toMatch(/^passed/);
  const log = (text: string) => ({ ...MODEL, 'a.log': text });
  expect(judge(log('a\nb\n'), log('c\n'), { again: log('d\ne\n') })).toMatch(/^failed.*loses lines of a.log/);
});

it.each([
  [
    { 'a.csv': '1\n1\n2\n', ...MODEL },
    '1 file matches, but a.csv differs after a notice. There are more lines in a.csv',
  ],
  [{ 'a.csv': '2\n', ...MODEL }, '1 file matches, but a.csv differs after a notice. There are fewer lines in a.csv'],
  [{ 'a.csv': '1\n2\n', model: '\0\n' }, '1 file matches, but model differs after a notice. Check that'],
  [{ b: '' }, 'a.csv and model are missing and b is new after a notice. Check that'],
])('states the facts of %j, and suggests excluding no result', (faulted, facts) => {
  const plain = { 'a.csv': '1\n2\n', ...MODEL };
  expect(judge(plain, faulted)).toMatch(new RegExp(`^failed: ${facts}.* {} not compared`));
  expect(judge(plain, faulted, { task: losing('a.csv') })).toMatch(/^failed.*without a.csv.*"checkpoint":"\."/);
});

it('does not pass if the last save holds another model', () => {
  const saved = (number: number, text: string) => ({ ...MODEL, [`synkti-files-${number}/w`]: text });
  expect(judge(saved(3, 'a'), saved(4, 'a'))).toMatch(/^passed/);
  expect(judge(saved(3, 'a'), saved(4, 'bb'))).toMatch(/^unproven.*last save.*\["synkti-files-\*\/w"\]/);
  expect(judge(saved(3, 'a'), saved(4, 'b'), { exclude: ['synkti-files-*/w'] })).toMatch(/^passed/);
  expect(judge(saved(3, 'a'), saved(4, 'b'), { again: saved(5, 'c') })).toMatch(/^passed/);
  const pickled = (text: string, others: Texts) =>
    judge({ ...others, 'synkti-state.pickle': 'a' }, { ...others, 'synkti-state.pickle': text });
  expect(pickled('b', MODEL)).toMatch(/^unproven/);
  expect(pickled('aa', MODEL)).toMatch(/^passed/);
  expect(pickled('aa', { [LAST_LINE]: 'done', 'a.log': '' })).toMatch(/^unproven/);
});

it('does not pass a program that writes outside its working folder', () => {
  expect(judge(MODEL, MODEL, { outsideFiles: ['../a'] })).toMatch(/^failed.*"..\/a"/);
  const outsideFiles = ['~/a'];
  expect(judge(MODEL, MODEL, { outsideFiles })).toMatch(/^unproven.*"~\/a".*\["\(home\)"\]/);
  expect(judge(MODEL, MODEL, { outsideFiles, exclude: ['(home)'] })).toMatch(/^passed/);
});

it('explains the bytes of a pickle', () => {
  expect(judge({ 'a.pkl': '\0a' }, { 'a.pkl': '\0b' })).not.toMatch(/Pickle/);
  expect(judge({ ...MODEL, 'a.pkl': '\0a' }, { ...MODEL, 'a.pkl': '\0aa' })).toMatch(/^unproven.*Pickle can.* {} not/);
  const saved = (text: string) => ({ ...MODEL, 'last.pkl': text });
  expect(judge(saved('\0a'), saved('\0aa'))).toMatch(/^unproven.*"exclude":\["last.pkl"\]/);
});

it('suggests leaving out what a program prints or logs, if something else remains', () => {
  const ending = (line: string, files: Texts) => ({ ...files, [LAST_LINE]: line });
  const files = { a: '1', b: '2', c: '3' };
  expect(judge(ending('3 built', files), ending('1 built', files))).toMatch(
    /^unproven: all 3 files match, but the last line differs after a notice\..*"exclude":\["\(last line\)"\]/,
  );
  expect(judge(ending('3', {}), ending('1', {}))).toMatch(/^failed: the last line differs.* {} not/);
  expect(judge({ ...MODEL, 'a.log': 'a' }, { ...MODEL, 'a.log': 'b' })).toMatch(/^failed.*"exclude":\["a.log"\]/);
});

it('does not suggest leaving out a computed number among the printed lines', () => {
  const ending = (line: string) => ({ ...MODEL, [LAST_LINE]: line });
  expect(judge(ending('mean 201.86'), ending('mean 15.82'))).toMatch(/^unproven.*don't print them\. {} not/);
  const table = (text: string) => ({ ...MODEL, [LOG]: `q ${text}\ndone\n` });
  expect(judge(table('0.794'), table('0.746'))).toMatch(/^unproven.*don't print them\. {} not/);
});

it('does not suggest leaving out the printed lines of a program that writes no file', () => {
  const printed = (text: string) => ({ [LAST_LINE]: 'row 9', [LOG]: `row ${text}\nrow 9\n` });
  expect(judge(printed('1'), printed('2'))).toMatch(/^failed.*to a file, and rehearse again\. {} not/);
});

it('does not pass equal results if the resumed program has computed other steps', () => {
  const steps = (first: number, last: number, base: number) =>
    execution(first, last, (step) => [line(`mean ${base / step}`)]);
  const traces = { plain: [steps(1, 10, 1.1)], crash: [steps(1, 4, 1.1), steps(5, 10, 1.3)] };
  expect(judge(MODEL, MODEL, { traces })).toMatch(/^unproven.*steps differ after a crash.*"mean".*\["\(log\)"\]/);
  expect(judge(MODEL, MODEL, { traces, exclude: ['(log)'] })).toMatch(/^passed/);
  const printed = { [LAST_LINE]: 'best 100' };
  expect(judge(printed, printed, { traces })).toMatch(/^unproven.*to a file, and rehearse again\. {} not/);
  expect(judge({ ...printed, [LOG]: 'a' }, { ...printed, [LOG]: 'b' }, { traces })).toMatch(/^failed.* {} not/);
});

it('accepts the new record that an experiment tracker starts in each execution', () => {
  expect(judge(MODEL, { ...MODEL, 'wandb/offline-run-abcdefgh/run.wandb': '\0' })).toMatch(/^passed/);
  expect(judge(MODEL, { ...MODEL, 'errors.log': 'a\n' })).toMatch(/^failed.*errors.log is new/);
});

it('does not pass a changed number only because it is as long as the run', () => {
  const result = (time: number) => ({ 'r.json': `{"x":1,"simulated_time":${time}}` });
  expect(judge(result(15), result(5))).toMatch(/^unproven.*a number in r.json.*\["r.json#simulated_time"\]/);
});

it('does not pass a program that takes as long with its checkpoint as without', () => {
  expect(judge(MODEL, MODEL, { first: undisturbed(5_000) })).toMatch(/^unproven.*may not use.*--resume-args/);
});

it('tells a failure of the plain run from one after a restart, and from a save that was cut short', () => {
  expect(judge({}, {}, { first: withLease(undisturbed(15_000), { state: 'failed' }) })).toMatch(
    /^failed.*even without/,
  );
  expect(judge(MODEL, MODEL, { task: withLease(interrupted(), { state: 'failed' }) })).toMatch(
    /^failed: after a notice, the program.*started again with the files/,
  );
  const checks = [
    {
      id: 'saves-complete',
      state: 'fail',
      because: ['With a notice: a.1, execution 1: it was killed. Raise stopTimeout.'],
      cause: 'it was killed.',
    },
  ];
  expect(judge(MODEL, MODEL, { checks })).toMatch(/^failed: it was killed\. Write/);
  expect(judge(MODEL, MODEL, { checks: [{ ...checks[0], tooBusy: true }] })).toMatch(/^unproven.*too busy/);
});

it('accepts a new start only from a program that was not meant to save', () => {
  const task = { ...interrupted(), checkpoints: [] };
  expect(judge(MODEL, MODEL, { task })).toMatch(/^unproven.*stayed empty/);
  expect(judge(MODEL, MODEL, { task: { ...task, checkpoint: null } })).toMatch(/^passed.*the program starts over/);
});

it('names the flags that it cannot honor, and refuses what needs a cluster', () => {
  const { flags, notes } = rehearsedFlags({ disk: '9G', cpus: '8', secret: ['A=arn:aws:x'], data: ['./a'] });
  expect(flags).toEqual({ cpus: '8', secret: ['A'], data: ['./a'] });
  expect(notes).toEqual([expect.stringContaining('cannot honor --disk 9G.')]);
  expect(rehearsedFlags({ onDemand: true })).toEqual({
    flags: {},
    notes: [expect.stringContaining('still interrupts')],
  });
  expect(rehearsedFlags({ onDemandAfter: 'none' })).toEqual({ flags: {}, notes: [] });
  for (const given of [{ data: ['s3://a/b'] }, { data: ['task:a'] }, { resultsFrom: ['a'] }])
    expect(() => rehearsedFlags(given)).toThrow(/local\ssample/);
  for (const given of [{ continue: 'a' }, { suspend: true }])
    expect(() => rehearsedFlags(given)).toThrow(`--${Object.keys(given)}`);
});

describe('with a dated folder for each execution', () => {
  const dated = (...folders: [string, Texts][]): Texts =>
    Object.fromEntries(
      folders.flatMap(([time, files]) =>
        Object.entries(files).map(([name, text]) => [`out/01-10/${time}/${name}`, text]),
      ),
    );
  const FILES = { 'epoch1.pt': '\0a', 'epoch2.pt': '\0b', 'last.pt': '\0b', 'loss.csv': 'step,loss\n1,5\n2,4\n' };
  const FIRST = { 'epoch1.pt': '\0a', 'last.pt': '\0a', 'loss.csv': 'step,loss\n1,5\n', 'a.log': 'x' };
  const LAST = { 'epoch2.pt': '\0b', 'last.pt': '\0b', 'loss.csv': 'step,loss\n2,4\n', 'a.log': 'y' };
  const resumed = (last: Texts, both: Texts = {}) =>
    judge(
      dated(['9-00', { ...FILES, 'a.log': 'z', ...both }]),
      dated(['10-00', { ...LAST, ...last }], ['9-58', { ...FIRST, ...both }]),
      {
        again: dated(['9-30', { ...FILES, ...both }]),
      },
    );

  it('passes a correct resume, and fails a wrong one', () => {
    expect(resumed({})).toMatch(/^passed/);
    expect(resumed({ 'last.pt': '\0c' })).toMatch(/^failed.*9-00\/last.pt differs/);
    expect(resumed({ 'loss.csv': 'step,loss\n2,7\n' })).toMatch(/^unproven/);
  });

  it('asks about a file that only the first execution got right', () => {
    expect(resumed({ best: '\0worse' }, { best: '\0best' })).toMatch(/^unproven.*"out\/01-10\/\*-\*\/best"/);
  });

  it('pairs none of several dated files', () => {
    const run = (a: string, b: string, text: string) => ({ ...MODEL, [`at-${a}`]: text, [`at-${b}`]: '\0b' });
    expect(judge(run('1', '2', '\0a'), run('5', '6', '\0x'), { again: run('3', '4', '\0a') })).toMatch(/^unproven/);
  });
});

it.each([
  [['epoch 1/3', 'epoch 2/3', 'epoch 3/3'], /^unproven: all result files are excluded/],
  [['epoch 0', 'epoch 1', 'epoch 2', 'Trained for 3 epochs'], /^unproven: all result files are excluded/],
  [[1, 2, 3].map((step) => `[2027-01-10 10:59:0${step},${step * 317}][main] - step ${step}`), /^unproven: all result/],
  [['1/2 batch 0', '1/2 batch 10', '2/2 batch 0', '2/2 batch 10', 'took 3.7 s'], /^unproven: all result/],
  [['1/2 batch 0', '1/2 batch 10', '2/2 batch 0', '2/2 batch 10'], /^unproven: all result/],
  [['100%|####| 50/50 [00:15<00:00,  3.21it/s]'], /^unproven: all result/],
  [['100%|####| 50/50 [00:15<00:00,  3.21it/s, loss=0.25]'], /^passed/],
  [['epoch 1 total 0', 'epoch 2 total 1', 'epoch 3 total 7'], /^passed/],
])('with all files excluded, judges the lines %j', (lines, verdict) => {
  const texts = { ...MODEL, [LAST_LINE]: `${lines.at(-1)}\n` };
  const plain = [{ ranMs: 9, sightings: lines.map((value, atMs) => ({ kind: 'line', atMs, path: '', value })) }];
  expect(judge(texts, texts, { exclude: ['model'], traces: { plain } })).toMatch(verdict);
});
