/**
 * The driver for a process workload. It runs the program without a shell, in a process group of its own, and
 * supervise.ts restarts it when it exits.
 *
 * In a stop, SIGTERM goes to the topmost processes that have a handler, so that they can shut down their children in
 * the right order (see program-signals.ts). SIGKILL goes to the whole group.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { success } from '@synkti/core/result';
import { deviceVariables } from '@synkti/core/sizes/gpus';
import type { ProcessWorkload } from '@synkti/core/spec/spec';
import type { StopOutcome } from '@synkti/core/stop/outcome';
import type { ExitStatus } from '@synkti/core/stop/state';
import { messageOf } from '@synkti/core/text/error-message';
import { SECOND_MS } from '@synkti/core/units';
import { NO_ACCESS } from '../roles/access.ts';
import type { DockerEngine } from './docker-engine.ts';
import type { Driver, DriverContext } from './driver.ts';
import { endedBySignal, exitedWith } from './exit-status.ts';
import { type CommandResult, describeCommandFailure, keptOutputLength } from './health-check.ts';
import { type LogFile, openLogFile } from './log-file.ts';
import { addSecondAddress, listeningHost } from './node-address.ts';
import { asService, type Invocation, loginVariables, withoutPrivileges } from './privileges.ts';
import { isGroupRunning, sendSignal, signalNumber, workloadPidFile } from './process-group.ts';
import { ProgramSignals, processGroupTarget } from './program-signals.ts';
import { countConnections } from './sockets.ts';
import { type Exit, supervise, type Variables } from './supervise.ts';

/** How often a stop checks whether the processes have exited. */
const POLL_INTERVAL_MS = 50;
/** How long a program without a health check must run to count as healthy. */
const SETTLE_MS = SECOND_MS;
const SETTLE_AFTER_EXIT_MS = 10 * SECOND_MS;
/** The time before the first warning about a workload that fails its health check, and between later warnings. */
const WARNING_INTERVAL_MS = 30 * SECOND_MS;

/** @param engine is used only in a rehearsal, to give the node its second address (see node-address.ts) */
export function createProcessDriver(workload: ProcessWorkload, context: DriverContext, engine: DockerEngine): Driver {
  const { name, workingDirectory: cwd } = workload;
  const { log } = context;
  const pidFile = workloadPidFile(context.stateDir, name);
  /** The process of the current or latest run, or null before the first one. */
  let child: ChildProcess | null = null;
  let logFile: LogFile | null = null;
  /** Sends the signals of a stop. It is null until a stop finds processes to signal. */
  let stopSignals: ProgramSignals | null = null;
  /** The running program's variables, which its health check command also gets. */
  let programVariables: Variables = {};
  let lastWarningAtMs = 0;

  const isRunning = (): boolean => child?.pid !== undefined && child.exitCode === null && child.signalCode === null;
  const hasProcessesLeft = (): boolean => isRunning() || (child?.pid !== undefined && isGroupRunning(child.pid));

  async function run(variables: Variables, onStarted: () => void, abortSignal: AbortSignal): Promise<Exit> {
    if (child === null && pidFile.killOrphans()) log('warn', 'orphaned-workload-ended', { workload: name });
    const access = (await context.access?.('host', variables)) ?? success(NO_ACCESS);
    if (!access.ok) return { why: access.error };
    const addressAdded = await addSecondAddress(context, engine);
    if (!addressAdded.ok) return { why: addressAdded.error };
    if (abortSignal.aborted) return { why: 'stopped' };
    programVariables = { ...variables, ...access.value.environment };
    return runProgram(buildInvocation(workload, programVariables, context), onStarted);
  }

  async function runProgram({ command, environment }: Invocation, onStarted: () => void): Promise<Exit> {
    const [program, ...args] = command;
    if (program === undefined) return { why: 'the command is empty' };
    if (cwd !== null && !existsSync(cwd)) return { why: `the working directory ${cwd} does not exist` };
    try {
      logFile ??= openLogFile(join(context.logDir, `${name}.log`));
      child = spawn(program, args, {
        detached: true,
        stdio: ['ignore', logFile.fd, logFile.fd],
        env: environment,
        ...(cwd === null ? {} : { cwd }),
      });
    } catch (error) {
      return { why: messageOf(error) };
    }
    // A process that could not start has no ID, and reports the reason in an `error` event.
    const { pid } = child;
    if (pid !== undefined) {
      pidFile.record(pid);
      log('info', 'workload-started', { workload: name, pid });
      onStarted();
    }
    const exit = await waitForExit(child, program);
    // Leftover children would keep the port from the next run. During a stop, they get their time to finish instead.
    if (stopSignals === null && pid !== undefined) sendSignal(pid, 'SIGKILL', true);
    return exit;
  }

  function stopProgram(timeoutMs: number): Promise<StopOutcome> | null {
    if (stopSignals !== null) {
      // The first call is already waiting for the processes. This one can only shorten the timeout.
      stopSignals.stop(timeoutMs);
      return null;
    }
    if (child === null) pidFile.killOrphans();
    if (child?.pid === undefined || !hasProcessesLeft()) {
      cleanUp();
      return null;
    }
    stopSignals = new ProgramSignals(processGroupTarget(child.pid), 'service');
    stopSignals.stop(timeoutMs);
    return waitUntilStopped(stopSignals);
  }

  /** Waits until no process is left. That can outlast the timeout, because a process can be stuck in the kernel. */
  async function waitUntilStopped(signals: ProgramSignals): Promise<StopOutcome> {
    while (isRunning()) await sleep(POLL_INTERVAL_MS);
    await signals.afterRootEnded();
    while (hasProcessesLeft()) await sleep(POLL_INTERVAL_MS);
    cleanUp();
    signals.recordRootExit(child && exitStatusOf(child));
    return signals.outcome;
  }

  function cleanUp(): void {
    pidFile.forget();
    logFile?.close();
    logFile = null;
  }

  return supervise(workload, context, {
    run,
    stop: stopProgram,
    runCommand: (command, timeoutMs, abortSignal) =>
      runHealthCommand(
        buildInvocation({ ...workload, command }, programVariables, context),
        cwd,
        timeoutMs,
        abortSignal,
      ),
    isRunning,
    connections: () => countConnections(workload.port ?? 0, context.bindAddress),
    settleMs: (exits) => (exits === 0 ? SETTLE_MS : SETTLE_AFTER_EXIT_MS),
    onUnhealthy(checkFailure, _health, sinceMs) {
      const nowMs = performance.now();
      if (sinceMs < WARNING_INTERVAL_MS || nowMs - lastWarningAtMs < WARNING_INTERVAL_MS) return;
      lastWarningAtMs = nowMs;
      log('warn', 'workload-not-healthy', { workload: name, why: checkFailure, sinceMs });
    },
  });
}

function exitStatusOf({ exitCode, signalCode }: ChildProcess): ExitStatus | null {
  if (signalCode !== null) return endedBySignal(signalNumber(signalCode));
  return exitCode === null ? null : exitedWith(exitCode);
}

/** Resolves to the reason why the process exited or failed to start. */
function waitForExit(child: ChildProcess, program: string): Promise<Exit> {
  return new Promise((resolve) => {
    child.on('error', (error) => resolve({ why: describeSpawnError(program, error) }));
    child.on('exit', (exitCode, killedBy) => {
      if (exitCode === null) resolve({ why: `the process was terminated by ${killedBy}` });
      else resolve({ why: `the process exited with code ${exitCode}`, exitCode });
    });
  });
}

/** Runs a health check command in its own process group, and kills the group when the command exits or times out. */
function runHealthCommand(
  { command: [program = '', ...args], environment }: Invocation,
  cwd: string | null,
  timeoutMs: number,
  abortSignal: AbortSignal,
): Promise<CommandResult> {
  return new Promise<CommandResult>((resolve) => {
    const check = spawn(program, args, {
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
      env: environment,
      cwd: cwd ?? undefined,
    });
    let output = '';
    function killGroup(): void {
      if (check.pid !== undefined) sendSignal(check.pid, 'SIGKILL', true);
    }
    function finish(problem: string | null): void {
      clearTimeout(timer);
      abortSignal.removeEventListener('abort', giveUp);
      resolve({ problem, output });
    }
    function giveUp(): void {
      if (check.exitCode === null) killGroup();
      finish(describeCommandFailure(check.exitCode, timeoutMs));
    }
    const timer = setTimeout(giveUp, timeoutMs);
    abortSignal.addEventListener('abort', giveUp);
    for (const stream of [check.stdout, check.stderr]) {
      stream?.on('data', (chunk: Buffer) => {
        output = (output + chunk).slice(-keptOutputLength());
      });
    }
    check.on('error', (error) => finish(describeSpawnError(program, error)));
    check.on('exit', killGroup);
    check.on('close', (code, killedBy) =>
      finish(code === null ? `terminated by ${killedBy}` : describeCommandFailure(code, timeoutMs)),
    );
  }).catch((error: unknown) => ({ problem: messageOf(error), output: '' }));
}

const describeSpawnError = (program: string, { code, message }: NodeJS.ErrnoException): string =>
  code === 'ENOENT' ? `the program ${program} does not exist` : message;

/** Returns the command line and the complete environment. The workload's own variables override all others. */
function buildInvocation({ command, port }: ProcessWorkload, variables: Variables, context: DriverContext): Invocation {
  const environment = {
    ...process.env,
    ...context.environment,
    ...(context.user === undefined ? {} : loginVariables(context.user, `/var/lib/synkti-${context.user}`)),
    ...deviceVariables(context.devices ?? []),
    HOST: listeningHost(port, context),
    ...(port === null ? {} : { PORT: String(port) }),
    ...variables,
  };
  if (!context.hasTaskPrivileges) return { command, environment };
  return withoutPrivileges((program) => asService(program, context.user), { command, environment });
}
