/** Who is to blame for a full disk. The files are real, and only the numbers of the file system are made up. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, promises, rmSync, type StatsFs, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { failureCause } from '@synkti/jobs/reports';
import { leaseOf, specOf } from '@synkti/jobs/test/tasks/fake-queue';
import { expect, it, onTestFinished, vi } from 'vitest';
import { executionsDir } from '../../../tasks/execution/execution-folders.ts';
import { withDiskProblem } from '../../../tasks/execution/full-disk.ts';

const GIB = 2 ** 30;
const FAILED = { exitCode: 1, signal: null, problem: null };

function withFreeBytes(bavail: number): void {
  const statfs = vi.spyOn(promises, 'statfs').mockResolvedValue({ bavail, blocks: 100 * GIB, bsize: 1 } as StatsFs);
  syncBuiltinESMExports();
  onTestFinished(() => {
    statfs.mockRestore();
    syncBuiltinESMExports();
  });
}

/** Returns a task whose file has taken all the space that was free at its start. */
function useOf(reservation: { readonly diskGiB?: number }, log = '') {
  const stateDir = mkdtempSync(join(tmpdir(), 'full-disk-'));
  onTestFinished(() => rmSync(stateDir, { recursive: true }));
  const root = join(executionsDir(stateDir), 'a');
  const folders = { root, home: root, logPath: join(root, 'log') };
  mkdirSync(root, { recursive: true });
  writeFileSync(join(root, 'result'), randomBytes(100_000));
  writeFileSync(folders.logPath, log);
  const spec = { ...specOf('a'), ...reservation };
  return { stateDir, folders, spec, user: null, dataBytes: 0, freeBytesAtStart: 100_000, note: vi.fn() };
}

it.each([
  ['stays within its reservation', { diskGiB: 2 }, GIB, true],
  ['exceeds its reservation together with its data', { diskGiB: 2 }, 2 * GIB, false],
  ['has no reservation', {}, 0, false],
  ['has reserved more than the disk has', { diskGiB: 101 }, 0, false],
])('judges a task that took the last free space and %s', async (_, reservation, dataBytes, isNodeProblem) => {
  withFreeBytes(0);
  const exit = await withDiskProblem(FAILED, { ...useOf(reservation), dataBytes });
  const problem = isNodeProblem ? 'the disk of the node is full, although' : 'the task filled the disk';
  expect(exit).toMatchObject({ isNodeProblem, problem: expect.stringContaining(problem) });
  expect(exit.cause).toBe(isNodeProblem ? undefined : 'out of disk');
});

it.each([
  [{}, false],
  [{ diskGiB: 2 }, true],
])('does not count exit code 0 on a full disk as a success, with %j', async (reservation, isNodeProblem) => {
  withFreeBytes(0);
  const exit = await withDiskProblem({ ...FAILED, exitCode: 0 }, useOf(reservation));
  expect(exit).toMatchObject({ exitCode: null, isNodeProblem, problem: expect.stringContaining('--disk') });
});

const PYTHON = 'Traceback\nOSError: [Errno 28] No space left on device\n';

it.each([
  [PYTHON, 1, {}, 'reserve room with --disk'],
  ['write x: no space left on device\nexit status 1\n', 1, { diskGiB: 5 }, 'a --disk of more than 5GiB'],
  [`${PYTHON}Traceback\nValueError\n`, 1, {}, null],
  [PYTHON, 0, {}, null],
])('advises a task that has freed the space, after %j and exit code %d', async (log, exitCode, reservation, advice) => {
  withFreeBytes(50 * GIB);
  const use = useOf(reservation, log);
  expect(await withDiskProblem({ ...FAILED, exitCode }, use)).toEqual({ ...FAILED, exitCode });
  expect(use.note.mock.calls).toEqual(advice === null ? [] : [[expect.stringContaining(advice)]]);
  const lease = { ...leaseOf(use.spec, exitCode === 0 ? 'done' : 'failed'), tail: log };
  expect(failureCause(lease)).toBe(advice && 'probably out of disk');
});
