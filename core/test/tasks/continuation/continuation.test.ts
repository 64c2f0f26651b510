/** The decisions of `submit --continue`. test/edit-loop compares whole runs with plain ones. */

import { submissionOf } from '@synkti/jobs/submit';
import { describe, expect, it } from 'vitest';
import { archivedTimeUs } from '../../../stored/tasks/archives.ts';
import { changesBetween } from '../../../tasks/continuation/changes.ts';
import {
  editsBelow,
  findCollisions,
  findEdits,
  findOlderAdditions,
  rebaseOverlay,
  withoutEdited,
} from '../../../tasks/continuation/edits.ts';
import { matchMembers } from '../../../tasks/continuation/members.ts';
import { NO_DETAILS } from '../../../tasks/queue/checkpoints/checkpoint-details.ts';
import {
  carriedSpec,
  forMember,
  groupSources,
  sourceAt,
  sourceIds,
  withoutContinuation,
} from '../../../tasks/queue/continuation/continuation.ts';
import { parseTaskSpec } from '../../../tasks/queue/parse.ts';
import type { TaskSpec } from '../../../tasks/queue/task.ts';

/** Each file is `path=content`, from the oldest to the newest. */
const listing = (text: string) =>
  new Map(text.split(' ').map((file, at) => [file.split('=')[0] ?? '', { checksum: file, rank: at + 1 }]));
const OVERLAY = { source: 'a'.repeat(64), providedUs: 5, places: [] };
const stateOf = (paths: string[], deleted?: string[], more = {}) => ({
  files: paths.map((path) => ({ path, bytes: 1, sha256: '', key: '', mode: 0o644 })),
  emptyFolders: [],
  links: [],
  details: { ...NO_DETAILS, ...(deleted && { overlay: { ...OVERLAY, deleted, ...more } }) },
});
const specOf = (line: object) => submissionOf([{ id: 'a', command: ['run'], ...line }]).tasks[0] as TaskSpec;

describe('edits', () => {
  it.each<[string, string, string[], string[] | undefined, string[]]>([
    ['a=1 b=1', 'a=2 b=1', ['b'], [], []],
    ['a=1', 'a=2', ['a'], [], ['a']],
    ['a=1 b=1', 'b=1', ['a'], [], ['a']],
    ['a=1 b=1', 'b=1', [], ['a'], []],
    ['d/a=1', 'd/a=2', [], ['d'], ['d/a']],
    ['d/a=1', 'd/a=1 d/b=1', [], ['d'], []],
    ['a=1', 'a=1 d/b=1', ['d'], [], ['d/b']],
    ['a=1', 'a=1 d=1', ['d/b'], [], ['d']],
    ['a=1', 'a=2 b=1', [], undefined, ['a']],
  ])('from %s to %s, after a task wrote %j and deleted %j, collide in %j', (before, after, written, deleted, paths) => {
    const edits = findEdits(listing(before), listing(after));
    expect(findCollisions(stateOf(written, deleted), edits).map(({ path }) => path)).toEqual(paths);
  });

  it('count only in the checkpoint folder, and replace what is in their way', () => {
    const edits = editsBelow('ck', findEdits(listing('ck/gone=1'), listing('ck2/x=1 ck/d=1 ck/e/f=1')));
    expect(edits.map(({ path }) => path)).toEqual(['d', 'e/f', 'gone']);
    const state = { ...stateOf(['d/x', 'e', 'gone', 'kept']), emptyFolders: ['d/y', 'e', 'z'] };
    expect(withoutEdited(state, edits)).toMatchObject({ files: [{ path: 'kept' }], emptyFolders: ['z'] });
  });

  it('are named if they add a file that is older than an unchanged one', () => {
    const after = listing('.synkti-run/lib/new.py=1 y.o=1 x.in=2 y.in=1 new.in=1');
    expect(findOlderAdditions(after, findEdits(listing('x.in=1 y.in=1'), after))).toEqual(['y.o']);
  });

  it('are the newest files, in their order, and all others keep their times', () => {
    const [before, after] = [listing('a=1 b=1 c=1 old=1 d/x=1'), listing('c=1 old=1 d/y=1 b=2 a=1')];
    const state = stateOf(['result'], ['d'], { times: [{ path: 'old', modifiedUs: 7 }] });
    const change = { before, after, edits: findEdits(before, after), source: 'b'.repeat(64), nowUs: 1e15 };
    const { overlay } = rebaseOverlay(state, change).details;
    expect(overlay).toMatchObject({ source: change.source, providedUs: 5, deleted: ['d/x'] });
    expect(Object.fromEntries(overlay?.times?.map(({ path, modifiedUs }) => [path, modifiedUs]) ?? [])).toEqual({
      a: archivedTimeUs({ rank: 1 }),
      c: archivedTimeUs({ rank: 3 }),
      old: 7,
      'd/y': 1e15 - 10,
      b: 1e15,
      d: 1e15,
    });
  });
});

it('matches the members of sweeps by their values, equal ones in their order, and others by index', () => {
  const old = ['x', 'y', 'x'].map((A, index) => ({ index, values: { A, B: '1' } }));
  const members = ['z', 'x', 'x', 'x', 'y'].map((A, index) => ({ index, values: { B: '1', A } }));
  expect([...matchMembers(old, members)].map(([index, one]) => `${one.index}>${index}`)).toEqual(['0>1', '2>2', '1>4']);
  expect([...matchMembers([{ index: 2 }, { index: 3 }], [{ index: 1 }, { index: 2 }]).keys()]).toEqual([2]);
});

it('stores neighboring sources as one group, and finds each again', () => {
  const source = (index: number, run = 1, home = `s-${index}`) => ({ id: `s-${index}`, run, home });
  const all = new Map([source(5), source(6), source(7, 2), source(8, 2, 'r-0'), source(9, 2, 'r-1')].entries());
  all.set(6, source(10, 2, 'r-2'));
  const continues = { id: 's', sources: groupSources(all) };
  expect(continues.sources).toEqual([
    [0, 2, 's-5.1'],
    [2, 1, 's-7.2'],
    [3, 2, 's-8.2', 'r-0'],
    [6, 1, 's-10.2', 'r-2'],
  ]);
  for (let index = 0; index < 8; index++) {
    expect(sourceAt(continues, index)).toEqual(all.get(index) ?? null);
    expect(sourceAt(forMember(continues, index), index)).toEqual(all.get(index) ?? null);
  }
  expect(sourceIds(continues)).toEqual([...all.values()].map(({ id }) => id));
});

it.each([{}, { gpus: 2, cpus: 8, expected: '1h', array: '0-3%2' }, { command: null, image: 'i', gpus: 1 }])(
  'lets a carried task need next to nothing, and gives a retry its needs back: %j',
  (line) => {
    const task = specOf({ ...line, continue: 'old' });
    const carried = carriedSpec(task, { id: 'old', sources: [[0, 1, 'old-0.1']] }, ['the data']);
    expect([carried.cpus, carried.maxRunning, carried.work.gpus ?? 0, carried.memoryMiB]).toEqual([
      undefined,
      undefined,
      0,
      1,
    ]);
    expect(parseTaskSpec(JSON.stringify(carried))).toEqual({ ok: true, value: carried });
    expect(withoutContinuation(carried)).toEqual({ ...specOf(line), submittedMs: task.submittedMs });
  },
);

it('names the changes of a submission, without the values of variables', () => {
  const old = specOf({ env: { A: '1', B: '1', C: '1' } });
  expect(changesBetween(old, old)).toEqual([]);
  expect(
    changesBetween(old, specOf({ command: ['run', 'a b'], data: 's3://abc', env: { A: '1', B: 'hunter2', D: '' } })),
  ).toEqual([
    "the command run 'a b' (was: run)",
    'the data s3://abc (was: none)',
    'the variables B, D',
    'the removal of the variable C',
  ]);
});
