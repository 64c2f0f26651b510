import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { deviceVariables } from '../../core/gpus.js';
import type { ProcessWorkload } from '../../core/spec/spec.js';
import { messageOf } from '../../core/text/user-error.js';
import type { Driver, DriverContext } from './driver.js';
import { countConnections } from './in-flight.js';
import { type LogFile, openLogFile } from './log-file.js';
import { accountOf, asService, type Invocation, withoutPrivileges } from './privileges.js';
import { groupRuns, orphanedProcessesOf, signal } from './process-group.js';
import { type Exit, supervise, type Variables } from './supervise.js';

/** Interval of the checks of a stopping group, in ms. */
const WATCH_MS = 50;
/** Time in ms after which a program without a health check is healthy. After an exit, the time is ten times as long. */
const SETTLE_MS = 1_000;
/** Interval of the log message about a workload that is not healthy yet, in ms. */
const NAG_MS = 30_000;

/**
 * Runs a program in its own process group, without a shell. SIGTERM goes only to the program, which can end its children
 * in the right order. SIGKILL goes to the whole group.
 */
export function createProcessDriver(workload: ProcessWorkload, context: DriverContext): Driver {
  const { name, workingDirectory: cwd } = workload;
  const { log } = context;
  const orphans = orphanedProcessesOf(context.stateDir, name);
  let child: ChildProcess | null = null;
  let logFile: LogFile | null = null;
  let killAt = Number.POSITIVE_INFINITY;
  let naggedAt = 0;

  const isRunning = () => child?.pid !== undefined && child.exitCode === null && child.signalCode === null;
  const isAnythingLeft = () => isRunning() || (child?.pid !== undefined && groupRuns(child.pid));

  async function run(variables: Variables, onStarted: () => void): Promise<Exit> {
    if (child === null && orphans.end()) log('warn', 'orphaned-workload-ended', { workload: name });
    const { command, environment } = invocationOf(workload, variables, context);
    const [program, ...args] = command;
    if (program === undefined) return { why: 'the command is empty' };
    if (cwd !== null && !existsSync(cwd)) return { why: `the working directory ${cwd} does not exist` };
    let started: ChildProcess;
    try {
      logFile ??= openLogFile(join(context.logDir, `${name}.log`));
      started = spawn(program, args, {
        detached: true,
        stdio: ['ignore', logFile.fd, logFile.fd],
        env: environment,
        ...(cwd === null ? {} : { cwd }),
      });
    } catch (error) {
      return { why: messageOf(error) };
    }
    child = started;
    const { pid } = started;
    if (pid !== undefined) {
      orphans.note(pid);
      log('info', 'workload-started', { workload: name, pid });
      onStarted();
    }
    const why = await new Promise<string>((resolve) => {
      started.on('error', (error: NodeJS.ErrnoException) =>
        resolve(error.code === 'ENOENT' ? `the program ${program} does not exist` : error.message),
      );
      started.on('exit', (code, by) =>
        resolve(by === null ? `the process exited with code ${code}` : `the process was terminated by ${by}`),
      );
    });
    // Remaining child processes would use the port.
    if (killAt === Number.POSITIVE_INFINITY && pid !== undefined) signal(pid, 'SIGKILL', true);
    return { why };
  }

  /** Waits until no process is left, because the kernel can block a process for longer than the timeout. */
  async function untilEnded(): Promise<void> {
    while (isAnythingLeft()) {
      if (performance.now() >= killAt && child?.pid !== undefined) signal(child.pid, 'SIGKILL', true);
      await sleep(WATCH_MS);
    }
    forget();
  }

  function forget(): void {
    orphans.forget();
    logFile?.close();
    logFile = null;
  }

  return supervise(workload, context, {
    run,
    end(timeoutMs) {
      const isFirst = killAt === Number.POSITIVE_INFINITY;
      killAt = Math.min(killAt, performance.now() + timeoutMs);
      if (!isFirst) return null;
      if (child === null) orphans.end();
      if (isRunning() && child?.pid !== undefined) signal(child.pid, 'SIGTERM', false);
      if (isAnythingLeft()) return untilEnded();
      forget();
      return null;
    },
    isRunning,
    connections: () => countConnections(workload.port ?? 0, context.bindAddress),
    settleMs: (exits) => (exits === 0 ? SETTLE_MS : 10 * SETTLE_MS),
    onUnhealthy(why, _health, sinceMs) {
      const now = performance.now();
      if (Math.min(sinceMs, now - naggedAt) < NAG_MS) return;
      naggedAt = now;
      log('warn', 'workload-not-healthy', { workload: name, why, sinceMs });
    },
  });
}

function invocationOf({ command, port }: ProcessWorkload, variables: Variables, context: DriverContext): Invocation {
  const environment = {
    ...process.env,
    ...context.environment,
    ...(context.user === undefined ? {} : accountOf(context.user, `/var/lib/synkti-${context.user}`)),
    ...deviceVariables(context.devices ?? []),
    HOST: context.bindAddress,
    ...(port === null ? {} : { PORT: String(port) }),
    ...variables,
  };
  if (!context.hasTaskPrivileges) return { command, environment };
  return withoutPrivileges((program) => asService(program, context.user), { command, environment });
}
