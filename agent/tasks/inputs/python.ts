/** Points the `python` and `python3` commands of tasks to the Python version that the cluster has selected. */
import { execFile } from 'node:child_process';
import { mkdir, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { EMPTY_PYTHON, PYTHON } from '@synkti/core/tasks/rules';
import { SECOND_MS } from '@synkti/core/units';
import type { Log } from '../../base/log.ts';

const TIMEOUT_MS = 30 * SECOND_MS;

/**
 * Returns the PATH for process tasks and setup commands, or undefined if they should keep the agent's. The links go
 * into a separate folder, because Amazon Linux's own tools depend on the system's `python3`.
 */
export async function pathWithPython(
  environment: Readonly<Record<string, string>>,
  stateDir: string,
  log: Log['write'],
): Promise<string | undefined> {
  const empty = environment[EMPTY_PYTHON];
  if (empty !== undefined) return `${empty}:${environment.PATH ?? process.env.PATH}`;
  const version = environment[PYTHON];
  if (version === undefined || !/^3\.\d+$/.test(version)) return undefined;
  const folder = join(stateDir, 'python');
  try {
    // Ask for the real executable. A version manager's shim depends on its own name, so a link to it would not work.
    const args = ['-c', 'import sys; print(sys.executable)'];
    const { stdout } = await promisify(execFile)(`python${version}`, args, { timeout: TIMEOUT_MS });
    await rm(folder, { recursive: true, force: true });
    await mkdir(folder, { recursive: true, mode: 0o755 });
    for (const name of ['python', 'python3']) await symlink(stdout.trim(), join(folder, name));
    return `${folder}:${environment.PATH ?? process.env.PATH}`;
  } catch {
    // A real node does not boot without this version, so this happens only in a rehearsal.
    log('warn', 'python-missing', { version });
    return undefined;
  }
}
