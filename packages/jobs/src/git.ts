/** Runs Git in a user's folder. The repository may be a stranger's, whose settings can name programs for Git to run. */
import { type SpawnSyncOptions, type SpawnSyncReturns, spawnSync } from 'node:child_process';
import { MIB } from '@synkti/core/units';

const SAFEGUARDS = ['--no-replace-objects', '-c', 'core.fsmonitor=false', '-c', 'core.hooksPath=/dev/null'];

export interface GitOptions extends Pick<SpawnSyncOptions, 'env' | 'input' | 'maxBuffer' | 'timeout'> {
  /** More settings that must not take effect. */
  readonly disabled?: readonly string[];
}

/** @param command the arguments, separated by spaces */
export function runGit(cwd: string, command: string, options: GitOptions = {}): SpawnSyncReturns<Buffer> {
  const { disabled = [], env = process.env, ...others } = options;
  const args = [...SAFEGUARDS, ...disabled.flatMap((key) => ['-c', `${key}=`]), ...command.split(' ')];
  // Git then writes nothing to the user's index, and fetches nothing for a partial clone.
  const readOnly = { GIT_OPTIONAL_LOCKS: '0', GIT_ALLOW_PROTOCOL: '' };
  return spawnSync('git', args, { cwd, maxBuffer: 256 * MIB, ...others, env: { ...env, ...readOnly } });
}

/** Returns Git's output, or null if Git is missing or fails, as it does outside a repository. */
export function askGit(cwd: string, command: string, options?: GitOptions): string | null {
  const { status, stdout } = runGit(cwd, command, options);
  return status === 0 ? String(stdout) : null;
}
