import { expect, it } from 'vitest';
import { ancestorsOf, type SavedState } from '../../tasks/continuation/edits.ts';
import { NO_DETAILS } from '../../tasks/queue/checkpoints/checkpoint-details.ts';
import { selectEarlier, selectResumable } from '../../tasks/resume.ts';
import { passesAllArguments, shellScriptOf } from '../../tasks/resume-command.ts';
import { belongsToExecution, mayBeBroken } from '../../tasks/unfinished-files.ts';
import { changedVersionsText } from '../../tasks/versions/versions.ts';

/** The files come in the order of their times, and those with `!` are open for writing. */
function stateOf(text: string, cutOffUs = 1e9): SavedState {
  const words = text.split(' ');
  const paths = words.map((word) => word.replace('!', ''));
  return {
    files: paths.map((path) => ({ path, bytes: 1, mode: 0o644, sha256: path, key: path })),
    emptyFolders: [],
    links: [],
    details: {
      ...NO_DETAILS,
      files: paths.map((path, modifiedUs) => ({ path, modifiedUs })),
      folders: [...new Set(paths.flatMap(ancestorsOf))].map((path) => ({ path, modifiedUs: 0 })),
      cutOffUs,
      openFiles: paths.filter((_, index) => words[index]?.endsWith('!')),
    },
  };
}

const pathsOf = (state: SavedState | null | undefined) => state?.files.map(({ path }) => path).join(' ');

it.for([
  ['ck/*.pt', ['ck/9.pt ck/10.pt ck/11.pt! log'], 'ck/10.pt', 'ck/9.pt ck/10.pt log'],
  ['out/step-*', ['out/step-1/a out/step-2/a out/step-2/b!'], 'out/step-1', 'out/step-1/a'],
  ['s*', ['s1/a s1/b s2/a s2/run.log'], 's1', 's1/a s1/b'],
  ['s*', ['s1/a s1/b s2/a s3/a'], 's3', 's1/a s1/b s2/a s3/a'],
  ['s*', ['s1/a! s2/a s3/a'], 's3', 's1/a s2/a s3/a'],
  ['s*', ['s1/a'], 's1', 's1/a'],
  ['**/epoch=*.ckpt', ['a/b/epoch=1.ckpt'], 'a/b/epoch=1.ckpt', 'a/b/epoch=1.ckpt'],
  ['last*', ['last.pt last.pt.tmp'], 'last.pt', 'last.pt last.pt.tmp'],
  ['last.pt', ['last.pt! new', 'last.pt old'], 'last.pt', 'last.pt old'],
  ['out', ['out/db!'], 'out', 'out/db'],
  ['last.pt', ['last.pt!', 'lastXpt'], undefined, undefined],
] as const)('resumes from %s in %j', ([pattern, states, path, files]) => {
  const found = selectResumable(
    pattern,
    states.map((text) => stateOf(text)),
  );
  expect([found?.path, pathsOf(found?.state)]).toEqual([path, files]);
});

it('passes over a folder that was still changing, unless its predecessor is missing or being deleted', () => {
  const changing = stateOf('s1/a s2/a', 2);
  const replaced = {
    ...changing,
    details: { ...changing.details, folders: ['s1', 's2'].map((path) => ({ path, modifiedUs: 2 })) },
  };
  expect(selectResumable('s*', [changing])).toMatchObject({ path: 's1', passedOver: 's2 was still changing' });
  expect([stateOf('s2/a', 2), replaced].map((state) => selectResumable('s*', [state])?.path)).toEqual(['s2', 's2']);
});

it('falls back only to a state with another save', () => {
  const earlier = (newest: string, ...others: string[]) =>
    pathsOf(
      selectEarlier(
        '*.pt',
        stateOf(newest),
        others.map((text) => stateOf(text)),
      ),
    );
  expect([earlier('2.pt x', '2.pt', '1.pt'), earlier('1.pt 2.pt x', 'x'), earlier('2.pt', 'x')]).toEqual([
    '1.pt',
    '1.pt x',
    undefined,
  ]);
});

it.for([
  ['env A=1 bash -eo pipefail -c text', { text: 'text', isLast: true }],
  ['sh .synkti-run/start.sh sh -lc text sh', { text: 'text', isLast: false }],
  ['sh run.sh -c config', null],
] as const)('finds the script of %s', ([line, script]) => {
  expect(shellScriptOf(line.split(' '))).toEqual(script);
});

it.for([
  ['python a.py "$@" # all of them', true],
  ['log() { echo "$@"; }; python a.py "$@"', true],
  ['main() {\n  [ $# = 0 ] || { echo more; }\n  python a.py "$@"\n}\nmain "$@"', true],
  ['# Pass "$@" on.\npython a.py', false],
  ['log() { echo "[job] $@"; }\npython a.py', false],
  ['function log {\n  cd x || { exit; }\n  echo "$*"\n}\npython a.py', false],
  ['main()\n{\n  python a.py "$@"\n}\nmain', false],
] as const)('tells whether %j passes its arguments on', ([script, expected]) => {
  expect(passesAllArguments(script)).toBe(expected);
});

it('takes only plain files of results for broken', () => {
  const exempt = [
    'train.log',
    'runs/events.out.tfevents.1',
    'wandb/a/run-1.wandb',
    '.snakemake/x',
    'a.tmp',
    'tmpx81',
    'logs/a.csv',
  ];
  const paths = ['part0.txt', 'catalog.csv', 'hits.out', 'temp_2020.csv'];
  expect([...exempt, ...paths].filter((path) => mayBeBroken(path, 'write'))).toEqual(paths);
  expect((['stream', 'append', 'update'] as const).filter((mode) => mayBeBroken('a', mode))).toEqual(['stream']);
});

it('leaves alone the paths that no later execution will use', () => {
  const startedMs = Date.UTC(2027, 2, 9, 14, 5, 6);
  const own = [
    'outputs/2027-03-09/15-05-07/rows.csv',
    'runs/Mar09_06-05-07_host/rows.csv',
    'rows_09.03.2027_1405.csv',
    `metrics-${startedMs + 1_000}000000.csv`,
    'rows-4711.csv',
    'fit/version_3/metrics.csv',
  ];
  const others = [
    'out/sample0/rows.csv',
    'out/2027-03-09.csv',
    'out/2027-03-09T11-40.csv',
    'part-1700000000',
    'part-7',
    'out/0f8fad5b-d9cb-469f-a165-70867728950e.csv',
  ];
  const origin = { startedMs, createdMs: startedMs + 2_000, pids: [7, 4711] };
  expect([...own, ...others].filter((path) => belongsToExecution(path, origin))).toEqual(own);
});

it('lets a task resume only with the versions of its checkpoint', () => {
  const saved = { python: '3.12.1', pip: '1', numpy: '2.0', 'hf:a@main': 'abc' };
  expect(changedVersionsText(saved, { python: '3.12.9', pip: '2', numpy: '2.0' })).toBeNull();
  expect(changedVersionsText(saved, { numpy: '2.1' })).toContain('numpy 2.1 (was: 2.0)');
  expect(changedVersionsText(saved, { 'hf:a@main': 'def' })).toContain('revision="abc"');
});
