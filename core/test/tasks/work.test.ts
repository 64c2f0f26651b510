import { type ZipEntry, zip, zipListing } from '@synkti/aws/zip';
import { expect, it } from 'vitest';
import { changedAspects, changedFiles } from '../../tasks/continuation/work.ts';
import { SPEC } from './worker/samples.ts';

const file = (path: string, text: string, more: Partial<ZipEntry> = {}) => ({
  path,
  bytes: Buffer.from(text),
  ...more,
});
const NOW = [file('a', '1', { isData: true, rank: 1, modifiedUs: 5 }), file('.synkti-run/start.sh', 'new')];

it.each([
  ['an archive without modes', [file('a', '1')], true],
  ['an archive of run 0.7.0', [file('a', '1', { isData: true }), file('.synkti-run/start.sh', 'old')], true],
  ['other times', [file('a', '1', { isData: true, rank: 2, modifiedUs: 9 })], true],
  ['other content', [file('a', '2')], false],
  ['another mode', [file('a', '1', { rank: 1, modifiedUs: 5 })], false],
  ['other options', [...NOW, file('.synkti-run/choices.json', '{}')], false],
])('compares with %s', (_, old, isSame) => {
  expect(changedFiles(zipListing(zip(old)), zipListing(zip(NOW))).length === 0).toBe(isSame);
});

const SINCE_8 = file('.synkti-run/environment.py', '');
const changed = (old: ZipEntry[], now: ZipEntry[], ignored = {}) =>
  changedFiles(zipListing(zip(old)), zipListing(zip(now)), ignored).map(({ path }) => path);

it.each(['requirements.txt', 'workspace/uv.lock'])('counts dependencies from outside the project, in %s', (name) => {
  const [old, now] = [file(`.synkti-run/${name}`, 'six 1.15'), file(`.synkti-run/${name}`, 'six 1.16')];
  expect(changed([SINCE_8, old], [SINCE_8, now])).toEqual([old.path]);
  expect(changed([SINCE_8, old, file('a.py', '1')], [SINCE_8, now, file('a.py', '2')])).toEqual([old.path, 'a.py']);
  const own = 'requirements/base.txt';
  expect(changed([SINCE_8, old, file(own, '1')], [SINCE_8, now, file(own, '2')])).toEqual([own]);
  // Release 0.7.0 could write another list for the same files.
  expect(changed([old], [SINCE_8, now])).toEqual([]);
  expect(changed([old], [SINCE_8, now], { olderLists: false })).toEqual([old.path]);
});

it('compares each aspect that the caller does not ignore', () => {
  const workdir = { sha256: 'a', bytes: 1, setup: 'make', setupFiles: ['Makefile', '.synkti-run/install.py'] };
  const old = { ...SPEC, workdir, environment: { A: '1', B: '2' } };
  const setupFiles = [...workdir.setupFiles, '.synkti-run/pins.py'];
  const same = { ...old, workdir: { ...workdir, setupFiles }, environment: { B: '2', A: '1' }, memoryMiB: 99 };
  expect(changedAspects(old, same, [])).toEqual([]);
  const other = { ...same, environment: { A: '1' }, output: 'other' };
  expect(changedAspects(old, other, [])).toEqual(['env', 'output']);
  expect(changedAspects(old, other, ['output'])).toEqual(['env']);
});
