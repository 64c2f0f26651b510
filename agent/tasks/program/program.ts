/**
 * Defines the interface to a task's running program, and implements it for processes. The implementation for Docker is
 * in container.ts.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, fchmodSync, fchownSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { failure, type Result, success } from '@synkti/core/result';
import { pathsText } from '@synkti/core/tasks/queue/files/path-list';
import type { Findings } from '@synkti/core/tasks/queue/reports/tail-facts';
import { type LogFile, openTaskLogFile } from '../../drivers/log-file.ts';
import { type Environment, type Invocation, loginVariables, withoutPrivileges } from '../../drivers/privileges.ts';
import { isGroupRunning, readProcFile, sendSignal, workloadPidFile } from '../../drivers/process-group.ts';
import { ProgramSignals, processGroupTarget, type SignalTarget } from '../../drivers/program-signals.ts';
import { isCommandProcess } from './command-marks.ts';
import { Commands } from './commands.ts';
import { processLauncher } from './launchers.ts';
import { lineEndProblem } from './line-ends.ts';
import { MemoryWatch } from './out-of-memory.ts';
import { type Writers, withPauses } from './pause.ts';
import { findResumingSessions } from './r-sessions.ts';
import { type CommandWrapper, isRunnable } from './stable-paths.ts';
import { type OutputSink, openPipes, readPipes } from './streams.ts';
import { asUser, killUserProcesses, processesOfUser } from './task-users.ts';
import { meterUsage, type UsageMeter } from './usage.ts';

/** A task's program, which is either a process group or a container. */
export interface Program {
  /** Resolves when all of the program's processes have ended. It never rejects. */
  readonly ended: Promise<ProgramExit>;
  /**
   * Resolves when the program's container has been removed after its end. With many files, that takes longer than a
   * drain has left for the last checkpoint. It is absent for a process.
   */
  readonly removed?: Promise<unknown>;
  readonly writers: Writers;
  /** The user whose permissions limit what the program can read. It is null if they are at least those of the agent. */
  readonly user: number | null;
  /** Runs the commands of `tasks exec`. It is absent if the agent cannot see the program's processes. */
  readonly commands?: Commands | undefined;
  /**
   * Sends SIGUSR1 if the program handles it. Returns null if the signal reached a handler, and otherwise the reason.
   * @param runtimes do not get it, such as `node`
   */
  notify(runtimes?: readonly string[]): Promise<string | null>;
  /** Returns true if the program handles SIGTERM, or SIGUSR1 in case it `isNotified` with that signal. */
  hasHandler(isNotified: boolean): boolean;
  /** Returns the names of the programs that were sent SIGUSR1. */
  notifiedNames(): readonly string[];
  /**
   * Prepares for a notification by HTTP. If the program then exits, its parent shell runs no further command.
   */
  expectNotification(): Promise<void>;
  /**
   * Stops the program, and sends SIGKILL after `timeoutMs`. With several calls, the earliest deadline applies.
   * @param suspends whether to write an image in place of sending signals, if the program supports that
   */
  stop(timeoutMs: number, suspends?: boolean): void;
  /** Returns the IP address at which the program's ports can be reached. */
  host(): Promise<string>;
  readonly sampleUsage: UsageMeter;
}

export interface ProgramExit extends Findings {
  /** The exit code, or null if the program was ended by a signal, never started, or was lost. */
  readonly exitCode: number | null;
  readonly signal: string | null;
  /**
   * Explains a failure that the exit status cannot, such as a failed start or a lack of memory. Otherwise it is null.
   */
  readonly problem: string | null;
  /** True if the node caused the problem. By default, the task is to blame. */
  readonly isNodeProblem?: boolean;
  /** True if every further execution would fail in the same way. */
  readonly isPermanent?: boolean;
  /** True if the program has failed, but has left a state that is worth saving, although no marker confirms it. */
  readonly hasState?: boolean;
  /** True if the program is known to have ended without a signal of the agent, even if a stop had been requested. */
  readonly endedByItself?: boolean;
  /** The program of the command, if the node lacks it. */
  readonly missingProgram?: string | undefined;
}

/** Replaces the exit status of a shell whose program was interrupted, because that program's own status is unknown. */
export const INTERRUPTED: ProgramExit = { exitCode: null, signal: 'SIGTERM', problem: null };

export interface StartError extends Pick<ProgramExit, 'missingProgram'> {
  readonly reason: string;
  /** True if the node is to blame and not the task, so that the program could start elsewhere. */
  readonly isNodeProblem: boolean;
}

export type StartResult = Result<Program, StartError>;

interface ProcessOptions {
  readonly command: readonly string[];
  readonly cwd: string;
  /** Additional variables. The program also inherits the agent's environment, except for its AWS credentials. */
  readonly environment: Readonly<Record<string, string>>;
  /** The user ID to run as, or null for the agent's own user. */
  readonly user: number | null;
  /** Starts the program in a mount namespace. It applies only if `user` is null. */
  readonly mount?: CommandWrapper | null;
  readonly logPath: string;
  readonly output?: OutputSink | undefined;
  /** The memory that the task has requested. */
  readonly memoryMiB?: number;
  /** Receives notes for the user. */
  readonly note?: (text: string) => void;
  /** The folder in which the process ID is recorded, so that a restarted agent can kill the orphaned process. */
  readonly stateDir: string;
}

/**
 * Amazon Linux keeps /tmp in memory. This folder is on disk, `cleanUpUser` cleans it, and its path is short enough for
 * the Unix sockets of Python's multiprocessing module.
 */
export const TEMPORARY_FOLDER = '/var/tmp';
const EXIT_POLL_MS = 50;
const SURVIVOR_GRACE_MS = 1_000;
/** The error codes which mean that the node has run out of processes, memory, or file descriptors. */
const EXHAUSTION_CODES: ReadonlySet<string | undefined> = new Set(['EAGAIN', 'ENOMEM', 'EMFILE', 'ENFILE']);
/** Unsets the static credentials that an agent may have in place of an instance role. */
const WITHOUT_CREDENTIALS = {
  AWS_ACCESS_KEY_ID: undefined,
  AWS_SECRET_ACCESS_KEY: undefined,
  AWS_SESSION_TOKEN: undefined,
};
/**
 * Unsets what systemd and the agent's unit tell the agent about itself. With JOURNAL_STREAM, for example, a program could
 * take the journal for its log.
 */
const WITHOUT_UNIT_VARIABLES = Object.fromEntries(
  [
    ...['INVOCATION_ID', 'JOURNAL_STREAM', 'SYSTEMD_EXEC_PID', 'STATE_DIRECTORY'],
    ...['MEMORY_PRESSURE_WATCH', 'MEMORY_PRESSURE_WRITE'],
    ...['SYNKTI_STATE_DIR', 'SYNKTI_PREPARED_FILE', 'SYNKTI_INTERRUPTION_FUNCTION', 'SYNKTI_DEREGISTRATION_DELAY_MS'],
    ...['SYNKTI_KEEP_INSTANCE', 'SYNKTI_TASK_USERS', 'SYNKTI_SERVICE_USERS', 'SYNKTI_CREDENTIALS_PORT'],
  ].map((name) => [name, undefined]),
);

/** Starts a program in its own process group, without a shell. Resolves once it is running or has failed to start. */
export async function startProcess(options: ProcessOptions): Promise<StartResult> {
  const { user, output } = options;
  const problem = await lineEndProblem(options.command[0] ?? '', options.cwd, user);
  if (problem !== null) return failure({ reason: problem, isNodeProblem: false });
  const { command, environment } = buildInvocation(options);
  const [executable = '', ...args] = command;
  const logFile = output === undefined ? openTaskLog(options.logPath, user) : null;
  const pipes = output === undefined ? [] : await openPipes(options.stateDir, output.isApart ? 2 : 1);
  const [stdout, stderr] = [pipes.at(0), pipes.at(-1)].map((pipe) => pipe?.writer ?? logFile?.fd ?? 'pipe');
  let readRest: (() => Promise<unknown>) | undefined;
  const pidRecord = workloadPidFile(options.stateDir, 'task');
  const memory = watchMemory(options);
  let child: ChildProcess;
  try {
    child = spawn(executable, args, {
      cwd: options.cwd,
      detached: true,
      stdio: ['ignore', stdout, stderr],
      env: environment,
    });
    readRest = output && readPipes([pipes[0]?.reader ?? child.stdout, pipes[1]?.reader ?? child.stderr], output);
    await new Promise<void>((resolve, reject) => {
      child.once('spawn', resolve);
      child.once('error', reject);
    });
  } catch (error) {
    logFile?.close();
    for (const { reader } of pipes) reader.destroy();
    const cause = error as NodeJS.ErrnoException;
    const missing = cause.code === 'ENOENT' && { missingProgram: executable };
    return failure({
      reason: describeSpawnError(executable, cause),
      isNodeProblem: EXHAUSTION_CODES.has(cause.code),
      ...missing,
    });
  } finally {
    for (const { writer } of pipes) closeSync(writer);
  }
  const pid = child.pid ?? 0;
  pidRecord.record(pid);
  const exited = new Promise<ProgramExit>((resolve) => {
    child.on('error', () => {});
    child.once('exit', (exitCode, exitSignal) => resolve({ exitCode, signal: exitSignal, problem: null }));
  });
  async function cleanUp(): Promise<void> {
    if (user !== null) await killUserProcesses(user);
    while (isGroupRunning(pid)) await sleep(EXIT_POLL_MS);
    pidRecord.forget();
    logFile?.close();
    await readRest?.();
  }
  const listOthers = (): number[] =>
    user === null ? [] : processesOfUser(user).filter((other) => !isCommandProcess(other));
  const launcher = processLauncher(
    (words) => buildInvocation({ ...options, command: words }),
    options.cwd,
    options.stateDir,
  );
  const commands = new Commands(launcher);
  return success(
    adoptProcess({
      target: processGroupTarget(pid),
      exited,
      memory,
      user,
      commands,
      listOthers,
      cleanUp,
      note: options.note,
    }),
  );
}

interface RunningProcess extends Pick<Program, 'user' | 'commands'> {
  readonly target: SignalTarget;
  /** Resolves when the target's root has exited. */
  readonly exited: Promise<ProgramExit>;
  readonly memory: MemoryWatch;
  /** Lists the processes of the task that have left its process tree. */
  readonly listOthers?: () => readonly number[];
  readonly note?: ProcessOptions['note'];
  /** Ends those processes too, and resolves when none is left. */
  readonly cleanUp: () => Promise<void>;
}

/** Makes a program of processes that are running, whether the agent has started or restored them. */
export function adoptProcess(running: RunningProcess): Program {
  // The target of a task with `suspend` takes each signal for the beginning of a stop, which a pause is not.
  const { target, writers } = withPauses(running.target, running.listOthers, async (pid, signal) =>
    sendSignal(pid, signal, false),
  );
  const signals = new ProgramSignals(target);
  let isStopped = false;
  const ended = running.exited.then(async (exit) => {
    const [wasInterrupted] = await Promise.all([signals.afterRootEnded(), running.commands?.close()]);
    const explained = await running.memory.close(exit);
    if (!isStopped && !wasInterrupted && exit.exitCode === 0) await noteSurvivors(running);
    // Child processes that outlive the leader would keep using memory and GPUs.
    target.kill();
    await running.cleanUp();
    return wasInterrupted ? INTERRUPTED : explained;
  });
  return {
    ended,
    writers,
    user: running.user,
    commands: running.commands,
    notify: (runtimes) => signals.notify(findResumingSessions, runtimes),
    hasHandler: (isNotified) => signals.hasHandler(isNotified),
    notifiedNames: () => signals.notifiedNames,
    expectNotification: () => signals.expectNotification(),
    stop(timeoutMs, suspends) {
      isStopped = true;
      signals.stop(timeoutMs, suspends);
    },
    host: async () => '127.0.0.1',
    sampleUsage: meterUsage(target.root, undefined, undefined, (sample) => void running.memory.onSample(sample)),
  };
}

/** Names the processes that have outlived their program. Helpers that end with it, such as `tee`, get a moment for that. */
async function noteSurvivors({ target, listOthers, note }: RunningProcess): Promise<void> {
  // The arguments can have secrets, so only the names are shown.
  const list = (): string[] =>
    [...new Set([...target.list().map(({ pid }) => pid), ...(listOthers?.() ?? [])])].flatMap((pid) =>
      readProcFile(pid, 'cmdline') === '' ? [] : readProcFile(pid, 'comm').trim(),
    );
  const untilMs = performance.now() + SURVIVOR_GRACE_MS;
  let commands = list();
  for (; commands.length > 0 && performance.now() < untilMs; commands = list()) await sleep(EXIT_POLL_MS);
  if (commands.length === 0) return;
  note?.(
    `The program ended while these processes were still running, so the node killed them: ${pathsText({ files: commands.length, paths: commands })}. If they write results, let the program wait for them.`,
  );
}

/** Creates the watch that keeps a program's OOM scores up to date, and explains a kill for lack of memory. */
export function watchMemory({
  memoryMiB,
  user,
  note = () => {},
}: Pick<ProcessOptions, 'memoryMiB' | 'user' | 'note'>): MemoryWatch {
  return new MemoryWatch({ requestMiB: memoryMiB, user, note });
}

/** Opens a task's log for its program's output, and lets the group of the task's user read and write it. */
export function openTaskLog(path: string, user: number | null): LogFile {
  const logFile = openTaskLogFile(path);
  if (user === null) return logFile;
  // A shell that writes to /dev/stderr opens the file again. The agent stays its owner, because it adds lines too.
  fchownSync(logFile.fd, -1, user);
  fchmodSync(logFile.fd, 0o660);
  return logFile;
}

/**
 * Returns the whole environment of a process, given its own variables. It inherits those of the agent, except for the
 * AWS credentials.
 */
export function processEnvironment(
  user: number | null,
  cwd: string,
  variables: ProcessOptions['environment'],
): Environment {
  // The agent's SHELL is nologin, but programs such as `script` and `flock -c` run their commands with SHELL.
  const account =
    user === null
      ? {}
      : { ...WITHOUT_UNIT_VARIABLES, ...loginVariables(user, cwd), SHELL: '/bin/sh', TMPDIR: TEMPORARY_FOLDER };
  return { ...process.env, ...WITHOUT_CREDENTIALS, ...account, PWD: cwd, ...variables };
}

/** Builds the environment, and wraps the command so that it runs as the task's user or in its mount namespace. */
function buildInvocation({ command, cwd, environment, user, mount }: ProcessOptions): Invocation {
  const direct: Invocation = { command, environment: processEnvironment(user, cwd, environment) };
  if (user !== null) return withoutPrivileges((program) => asUser(user, program), direct);
  // A missing program is started without the wrapper, because that fails with a clearer message.
  const usesMount = mount && isRunnable(command[0] ?? '', cwd, direct.environment.PATH);
  return usesMount ? withoutPrivileges(mount, direct) : direct;
}

function describeSpawnError(executable: string, { code, message }: NodeJS.ErrnoException): string {
  switch (code) {
    case 'ENOENT':
      return `the program ${executable} does not exist on this node`;
    case 'EACCES':
      return `${executable} is not an executable file`;
    default:
      return `cannot start ${executable}: ${message}`;
  }
}
