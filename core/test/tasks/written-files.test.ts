import { expect, it } from 'vitest';
import { hasSaveHandler } from '../../stop/process-tree.ts';
import { compareData } from '../../tasks/queue/data/data-versions.ts';
import { listAtRisk } from '../../tasks/queue/files/at-risk.ts';
import { storedFolder } from '../../tasks/queue/files/task-folders.ts';
import { type Look, WrittenFiles } from '../../tasks/written-files.ts';

/** Each file has the second of its creation, and of its last change. The program starts at second 100. */
function watch(folder: string, isResumed = false, more = {}) {
  const spec = {
    checkpoint: { folder: storedFolder(folder), ...more },
    output: 'out',
    requires: ['wholeWorkdir'],
    runPlace: {},
  };
  const written = new WrittenFiles(spec as never, 100_000, isResumed);
  return (
    now: number,
    times: Record<string, number[]>,
    program: Look['program'] = 'running',
    markedMs: number | null = null,
  ) => {
    const files = Object.entries(times).map(([path, [created = 0, changed = created]]) => ({
      path,
      bytes: path.endsWith('.lock') ? 0 : 1,
      createdMs: created * 1_000,
      changedMs: changed * 1_000,
      replacesSent: created < 100,
    }));
    const { atRisk, notes, hasSaved } = written.observe({ files, markedMs, nowMs: now * 1_000, program });
    return { hasSaved, atRisk: atRisk.map(({ path }) => path), said: notes.join() };
  };
}

it('names the files outside the checkpoint once, after the first save', () => {
  const look = watch('ck');
  const files = { log: [101, 111], '.cache/a': [101], 'out/.a': [101], 'ck/.lock': [101] };
  expect(look(111, files)).toEqual({ hasSaved: false, atRisk: [], said: '' });
  expect(look(112, { ...files, 'ck/a': [112] })).toEqual({
    hasSaved: true,
    atRisk: ['log', 'out/.a'],
    said: expect.stringContaining('"log", "out/.a".'),
  });
  expect(look(113, { ...files, 'ck/a': [113] }).said).toBe('');
});

it('does not warn of final results, although a stop would leave them behind', () => {
  const files = { 'ck/a': [101, 120], model: [120] };
  expect(watch('ck')(121, files, 'ended')).toMatchObject({ atRisk: ['model'], said: '' });
  expect(watch('ck')(121, { ...files, log: [102, 121] }, 'ended').said).toContain(': "log".');
  expect(watch('ck')(130, files).said).toContain('"model"');
});

it('says at the end that the program wrote elsewhere than into its checkpoint', () => {
  const files = { 'saves/a': [101, 120], '.cache/a': [101], model: [120] };
  expect(watch('ck')(121, files, 'ended').said).toContain('ck/, but it wrote "saves/a".');
  expect(watch('ck')(121, { model: [120] }, 'ended').said).toBe('');
  expect(watch('ck', true)(121, files, 'ended').said).toBe('');
});

it('keeps further names for the end', () => {
  const look = watch('ck');
  const said = [110, 120, 130].map((now) => look(now, { 'ck/a': [now], [now]: [now - 1] }).said !== '');
  expect(said).toEqual([true, true, false]);
  expect(look(140, { 'ck/a': [140], 130: [129] }, 'ended').said).toContain('"130"');
});

it.each([
  [{}, null, false, true],
  [{ result: [119.5] }, null, false, true],
  [{ state: [105, 120] }, null, false, false],
  [{ state: [120] }, 120_000, false, false],
  [{}, null, true, false],
])(
  'with the checkpoint ., the files %j, the marker %s, and resumed: %s, says that nothing was saved: %s',
  (files, markedMs, isResumed, says) => {
    expect(watch('.', isResumed)(120, files, 'ended', markedMs).said.includes('saved nothing')).toBe(says);
  },
);

it('names the sent files that a task changes, but not its notebook', () => {
  expect(watch('.')(110, { 'last.pt': [1, 105], 'a.ipynb': [1, 105], new: [105] }).said).toContain('sent: "last.pt".');
});

it('keeps the names in a lease short', () => {
  expect(listAtRisk(Array(9).fill('x'.repeat(81)))).toEqual({ files: 9, paths: Array(5).fill(`...${'x'.repeat(77)}`) });
});

it.each([
  [['python SIGUSR1'], true, true],
  [['python SIGUSR1'], false, false],
  [['sh SIGTERM', 'python SIGTERM'], false, true],
  [['sh SIGTERM', 'python'], true, false],
  [['python', 'loader SIGTERM'], true, false],
  [['node SIGUSR1 SIGTERM'], true, false],
])('finds a handler in %j, if it is notified (%s): %s', (chain, isNotified, expected) => {
  const tree = chain.map((text, parent) => {
    const [name = '', ...handles] = text.split(' ');
    return { name, handles: handles as never, pid: parent + 1, parent, isShell: name === 'sh', isLauncher: false };
  });
  expect(hasSaveHandler(tree, isNotified)).toBe(expected);
});

it('carries a change of the data to all later executions, also without its names', () => {
  const [first, second] = [[{ url: 's3://a', digest: '1' }], [{ url: 's3://a', digest: '2' }]];
  expect(compareData(compareData(null, first), first).changes).toEqual([]);
  expect(compareData(compareData(compareData(null, first), second), second).changes).toEqual([
    expect.stringContaining('s3://a had changed'),
  ]);
});

it('takes the file of --resume-from for a save, although only its last version was seen', () => {
  const said = (more: object) => watch('.', false, more)(120, { 'last.pt': [120] }, 'ended').said;
  expect(said({})).toContain('saved nothing');
  expect(said({ resume: { pattern: '*.pt' } })).toBe('');
});
