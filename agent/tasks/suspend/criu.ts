/**
 * Runs CRIU in a task's sandbox, as the task's user. The task can change its image, and the image decides what CRIU
 * does. A restore therefore has only CAP_CHECKPOINT_RESTORE, with which it can choose process IDs in that sandbox.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { explainCriuError } from '@synkti/core/tasks/suspend/criu-errors';
import type { ProcessFacts } from '@synkti/core/tasks/suspend/facts';
import { CommandError, capture, criuErrorIn } from './command.ts';
import { MEMORY_FOLDER } from './files.ts';
import { CAPABILITY, ROOT_PID, type Sandbox, type SandboxConfig, VISIBLE_CRIU, VISIBLE_HOME } from './sandbox.ts';

const MEMORY = `${VISIBLE_HOME}/${MEMORY_FOLDER}`;
const LAST_PID_FILE = '/proc/sys/kernel/ns_last_pid';
const OPTIONS = `--unprivileged --no-default-config -v1 --images-dir ${MEMORY} --cpu-cap=fpu,ins --file-locks --tcp-close --manage-cgroups=ignore`;

const programOf = ({ bundle }: SandboxConfig): string => (bundle === null ? 'criu' : `${VISIBLE_CRIU}/criu`);

/** Returns an error handler that rethrows a failure of CRIU in our own words, with CRIU's message as its cause. */
const explain =
  (action: 'dump' | 'restore') =>
  (error: unknown): never => {
    if (!(error instanceof CommandError) || criuErrorIn(error.output) === undefined) throw error;
    throw new Error(explainCriuError(action, error.output), { cause: error });
  };

/** Returns what CRIU itself has reported, for the agent's log. Returns undefined for other errors. */
export const criuMessageOf = (error: unknown): string | undefined =>
  error instanceof Error && error.cause instanceof CommandError ? error.cause.message : undefined;

/**
 * Each table of System V objects has a line with its headings. The refusal has the form of CRIU's errors, so that it is
 * explained with them, because CRIU can print warnings although it succeeds.
 */
const DUMP_SCRIPT = `rm -rf ${MEMORY}
mkdir ${MEMORY}
"$1" dump ${OPTIONS} --tree ${ROOT_PID} --leave-stopped --link-remap --ghost-limit 1G --external "$2" >&2
if [ "$(cat /proc/sysvipc/* | wc -l)" -gt 3 ]; then echo 'Error (synkti): SysVIPC objects exist' >&2; exit 1; fi
cat ${LAST_PID_FILE}`;

/** Writes the processes into the image, and leaves them stopped. Returns the namespace's last process ID. */
export async function dumpProcesses(
  sandbox: Sandbox,
  sandboxConfig: SandboxConfig,
  logId: string,
  signal: AbortSignal,
): Promise<number> {
  const capabilities = [CAPABILITY.checkpointRestore, CAPABILITY.ptrace];
  const command = sandbox.enter(DUMP_SCRIPT, [programOf(sandboxConfig), logId], capabilities);
  return Number(await capture(command, { signal }).catch(explain('dump')));
}

const HOOK = 'node/before-resume';

/**
 * The restored processes would keep a pipe for CRIU's messages open, so these go through a file.
 *
 * For the log's ID, CRIU opens the new log again, and refuses it if the program had opened /dev/stderr without appending,
 * because the size differs. For the ID without its first character, which CRIU 4 takes for the log's path, it hands our
 * descriptor over as it is, so that the program appends.
 */
const RESTORE_SCRIPT = `"$1" restore ${OPTIONS} --restore-detached --action-script ${VISIBLE_HOME}/${HOOK} \\
  --inherit-fd "fd[3]:$2" --inherit-fd "fd[4]:\${2#?}" 4>&3 \\
  </dev/null >${MEMORY}/restore.log 2>&1 || { cat ${MEMORY}/restore.log >&2; exit 1; }`;

/** Resolves once the processes run. The descriptor is that of the task's log on this node. */
export async function restoreProcesses(
  sandbox: Sandbox,
  sandboxConfig: SandboxConfig,
  { logId, lastPid }: ProcessFacts,
  options: { readonly fd: number; readonly signal: AbortSignal },
): Promise<void> {
  // New processes would otherwise get low IDs, which the next restore needs for CRIU, or IDs that name earlier files.
  const hook = `#!/bin/sh\n[ "$CRTOOLS_SCRIPT_ACTION" != pre-resume ] || echo ${lastPid} > ${LAST_PID_FILE}\n`;
  await writeFile(join(sandboxConfig.home, HOOK), hook, { mode: 0o755 });
  await capture(
    sandbox.enter(RESTORE_SCRIPT, [programOf(sandboxConfig), logId], [CAPABILITY.checkpointRestore]),
    options,
  ).catch(explain('restore'));
}

/** Makes the next two processes of a new sandbox get the ID of the image's root and the one before it. */
export async function reserveLowPids(sandbox: Sandbox): Promise<void> {
  await capture(sandbox.enter(`(echo ${ROOT_PID - 2} > ${LAST_PID_FILE})`, [], [CAPABILITY.checkpointRestore]));
}
