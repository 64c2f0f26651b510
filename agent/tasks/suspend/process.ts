/** The program of a task with `suspend` in its sandbox: starts or restores it, and writes its images. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fstatSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ProcessFacts } from '../../../core/tasks/suspend/facts.js';
import { SECOND_MS } from '../../../core/units.js';
import type { LogFile } from '../../drivers/log-file.js';
import { type Invocation, withoutPrivileges } from '../../drivers/privileges.js';
import { hasExited, processStat, sendSignal } from '../../drivers/process-group.js';
import { processGroupTarget, type SignalTarget } from '../../drivers/program-signals.js';
import { readRegularFile } from '../files/open-folder.js';
import { countOutOfMemoryKills } from '../program/out-of-memory.js';
import { adoptProcess, openTaskLog, type Program, type ProgramExit } from '../program/program.js';
import { SYSTEM_ENVIRONMENT } from './command.js';
import { dumpProcesses, reserveLowPids, restoreProcesses } from './criu.js';
import type { TaskFiles } from './files.js';
import { connectionsOf, innerPid, memoryBytesOf, outsidePathsOf, stampFiles } from './inspect.js';
import { checkListedFolders, checkOpenFiles, Obstacle } from './open-files.js';
import { type Place, ROOT_PID, Sandbox, VISIBLE_HOME } from './sandbox.js';

const STATUS_FILE = 'exit/status';
/** `setsid --fork` leaves the root to the sandbox's first process, which is its parent after a restore too. */
const START_SCRIPT = `cd ${VISIBLE_HOME}/work
setsid --fork sh -c '"$@"; echo $? > ${VISIBLE_HOME}/${STATUS_FILE}' sh "$@" </dev/null`;
const EXIT_POLL_MS = 100;
/** How long a frozen task's connections get to show that data still arrives. */
const TRAFFIC_WAIT_MS = SECOND_MS;
/** How long a dump waits for an obstacle to go away, and how often it checks. */
const OBSTACLE_WAIT_MS = 10 * SECOND_MS;
const OBSTACLE_POLL_MS = 250;

/** Opens a sandbox and the log, and closes them again if `run` rejects. */
async function inSandbox(
  place: Place,
  facts: ProcessFacts | null,
  run: (sandbox: Sandbox, log: LogFile) => Promise<void>,
): Promise<readonly [Sandbox, LogFile]> {
  const sandbox = await Sandbox.open(place, facts?.clocks ?? null);
  let log: LogFile | undefined;
  try {
    log = openTaskLog(place.logPath, place.user);
    await run(sandbox, log);
    return [sandbox, log];
  } catch (error) {
    await sandbox.close();
    log?.close();
    throw error;
  }
}

export class SuspendableProcess {
  readonly program: Program;
  /** Writes the last image when the program is stopped with a dump. It resolves to false if that failed. */
  onStop: () => Promise<boolean> = async () => false;
  readonly #place: Place;
  readonly #files: TaskFiles;
  readonly #sandbox: Sandbox;
  readonly #logId: string;
  readonly #target: SignalTarget;
  /** True once a stop has sent a signal. An image with that signal would end its program on the next node. */
  #wasSignaled = false;
  readonly #preparedPaths = new Set<string>();

  private constructor(place: Place, files: TaskFiles, [sandbox, log]: readonly [Sandbox, LogFile], oomKills: number) {
    this.#place = place;
    this.#files = files;
    this.#sandbox = sandbox;
    const mount = /^mnt_id:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${log.fd}`, 'latin1'))?.[1];
    this.#logId = `file[${Number(mount).toString(16)}:${fstatSync(log.fd, { bigint: true }).ino.toString(16)}]`;
    const root = sandbox.topProcesses().find((pid) => innerPid(pid) === ROOT_PID);
    // A short program may have ended already.
    const target = processGroupTarget(root ?? sandbox.firstPid);
    this.#target = target;
    const send: SignalTarget['send'] = (pid, signal) => {
      this.#wasSignaled = true;
      return target.send(pid, signal);
    };
    this.program = adoptProcess({
      target: { ...target, send, dump: () => this.onStop() },
      exited: waitForExit(root, place.home),
      oomKillsAtStart: oomKills,
      cleanUp: () => sandbox.close().finally(() => log.close()),
    });
  }

  static async start(place: Place, files: TaskFiles, invocation: Invocation): Promise<SuspendableProcess> {
    const oomKills = countOutOfMemoryKills();
    const opened = await inSandbox(place, null, async (sandbox, { fd }) => {
      await reserveLowPids(sandbox);
      const { command, environment } = withoutPrivileges((words) => sandbox.enter(START_SCRIPT, words, []), invocation);
      const [program = '', ...args] = command;
      const env = { ...environment, PATH: SYSTEM_ENVIRONMENT.PATH };
      const [code] = await once(spawn(program, args, { cwd: '/', env, stdio: ['ignore', fd, fd] }), 'exit');
      if (code !== 0) throw new Error("cannot start the program in the task's namespaces");
    });
    return new SuspendableProcess(place, files, opened, oomKills);
  }

  /** Continues the image in the task's home, whose folders must be empty. */
  static async restore(
    place: Place,
    files: TaskFiles,
    facts: ProcessFacts,
    signal: AbortSignal,
  ): Promise<SuspendableProcess> {
    const oomKills = countOutOfMemoryKills();
    await files.unpack(signal);
    const opened = await inSandbox(place, facts, async (sandbox, { fd }) => {
      await checkListedFolders(sandbox, facts.listedFolders);
      await restoreProcesses(sandbox, place, facts, { fd, signal });
    });
    return new SuspendableProcess(place, files, opened, oomKills);
  }

  get memoryBytes(): number {
    return memoryBytesOf(this.#pids());
  }

  /** Starts to hash the libraries that the program has loaded since the last call, for which a notice has no time. */
  prepareDump(): void {
    const paths = outsidePathsOf(this.#pids(), this.#place.logPath).filter((path) => !this.#preparedPaths.has(path));
    for (const path of paths) this.#preparedPaths.add(path);
    // The dump tries again, and reports the error.
    stampFiles(paths, this.#place.user).catch(() => {});
  }

  /**
   * Freezes the processes, and puts them and their files into the task's image folder.
   * @param isFinal if true, the processes stay frozen after a success
   * @param maxWaitMs shortens the wait for an obstacle
   */
  async dump(isFinal: boolean, signal: AbortSignal, maxWaitMs = OBSTACLE_WAIT_MS): Promise<ProcessFacts> {
    for (const untilMs = performance.now() + Math.min(maxWaitMs, OBSTACLE_WAIT_MS); ; ) {
      try {
        // Both checks count only when the task is frozen, but this saves the dump.
        this.#rejectObstacles();
        await checkOpenFiles(this.#pids(), this.#place.user);
        return await this.#dumpOnce(isFinal, signal);
      } catch (error) {
        if (!(error instanceof Obstacle) || performance.now() >= untilMs) throw error;
      }
      await sleep(OBSTACLE_POLL_MS, undefined, { signal });
    }
  }

  async #dumpOnce(isFinal: boolean, signal: AbortSignal): Promise<ProcessFacts> {
    const stoppedByTask = new Set(this.#pids().filter((pid) => processStat(pid)?.state === 'T'));
    let staysFrozen = false;
    try {
      const lastPid = await dumpProcesses(this.#sandbox, this.#place, this.#logId, signal);
      const clocks = this.#sandbox.clocks();
      const pids = this.#pids();
      const connections = connectionsOf(pids).idle;
      const [outsideFiles] = await settleAll(
        stampFiles(outsidePathsOf(pids, this.#place.logPath), this.#place.user),
        this.#files.pack(this.program.writers.mappedInodes(), isFinal, signal),
        sleep(connections === 0 ? 0 : TRAFFIC_WAIT_MS),
      );
      this.#rejectObstacles();
      const listedFolders = await checkOpenFiles(pids, this.#place.user);
      staysFrozen = isFinal;
      return { clocks, lastPid, logId: this.#logId, outsideFiles, listedFolders, connections };
    } finally {
      if (!staysFrozen) {
        await this.#files.resume().catch(() => {});
        // Children continue first, so that a shell with job control does not see one of them stopped.
        for (const pid of this.#pids().reverse()) if (!stoppedByTask.has(pid)) sendSignal(pid, 'SIGCONT', false);
      }
    }
  }

  #rejectObstacles(): void {
    const { root, list } = this.#target;
    const top = this.#sandbox.topProcesses();
    if (!top.includes(root) || this.#wasSignaled) throw new Error('the program has ended');
    if (top.length > 1) {
      throw new Obstacle(
        'a background process has outlived its parent, and an image would lack it. Let its script wait for it',
      );
    }
    if (connectionsOf(list().map(({ pid }) => pid)).inUse > 0) {
      throw new Obstacle('the program is transferring data over TCP, which cannot continue on another node');
    }
  }

  #pids(): number[] {
    return this.#target.list().map(({ pid }) => pid);
  }
}

/** Like `Promise.all`, but it rejects only when all have ended. */
async function settleAll<T extends readonly Promise<unknown>[]>(...promises: T) {
  await Promise.allSettled(promises);
  return Promise.all(promises);
}

/** The root is not the agent's child, so the agent has to poll. */
async function waitForExit(root: number | undefined, home: string): Promise<ProgramExit> {
  const startedTicks = root === undefined ? undefined : processStat(root)?.startedTicks;
  while (root !== undefined) {
    const stat = processStat(root);
    if (stat === null || stat.startedTicks !== startedTicks || hasExited(stat)) break;
    await sleep(EXIT_POLL_MS);
  }
  const code = await readStatus(join(home, STATUS_FILE)).catch(() => undefined);
  return code === undefined
    ? { exitCode: null, signal: 'SIGKILL', problem: null }
    : { exitCode: code, signal: null, problem: null };
}

async function readStatus(path: string): Promise<number | undefined> {
  const code = /^(\d{1,3})\n$/.exec((await readRegularFile(path, 8)).toString('latin1'))?.[1];
  return code === undefined ? undefined : Number(code);
}
