/** Makes the version of Python that the cluster selects the `python` and `python3` of its tasks. */
import { execFile } from 'node:child_process';
import { mkdir, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { PYTHON } from '../../core/tasks/rules.js';
import type { Log } from '../log.js';

const TIMEOUT_MS = 30_000;

/**
 * Returns the PATH for commands and setups, or undefined to keep that of the agent. The links are in a folder of their
 * own, because the programs of Amazon Linux need its `python3`.
 */
export async function pathWithPython(
  environment: Readonly<Record<string, string>>,
  stateDir: string,
  log: Log['write'],
): Promise<string | undefined> {
  const version = environment[PYTHON];
  if (version === undefined || !/^3\.\d+$/.test(version)) return undefined;
  const folder = join(stateDir, 'python');
  try {
    // The command of a version manager is a script that reads its own name, so a link to it would not work.
    const args = ['-c', 'import sys; print(sys.executable)'];
    const { stdout } = await promisify(execFile)(`python${version}`, args, { timeout: TIMEOUT_MS });
    await rm(folder, { recursive: true, force: true });
    await mkdir(folder, { recursive: true, mode: 0o755 });
    for (const name of ['python', 'python3']) await symlink(stdout.trim(), join(folder, name));
    return `${folder}:${environment.PATH ?? process.env.PATH}`;
  } catch {
    // A real node does not boot without this version, so this is a rehearsal.
    log('warn', 'python-missing', { version });
    return undefined;
  }
}
