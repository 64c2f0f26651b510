/** The program of a task with `suspend` in its sandbox: starts or restores it, and writes its images. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fstatSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type FileIdentity, MAX_HDF5_FILES, type ProcessFacts } from '@synkti/core/tasks/suspend/facts';
import { SECOND_MS } from '@synkti/core/units';
import type { LogFile } from '../../drivers/log-file.ts';
import { type Environment, type Invocation, withoutPrivileges } from '../../drivers/privileges.ts';
import { hasExited, processStat, sendSignal } from '../../drivers/process-group.ts';
import { processGroupTarget, type SignalTarget } from '../../drivers/program-signals.ts';
import { readRegularFile } from '../files/open-folder.ts';
import { Commands } from '../program/commands.ts';
import { processLauncher } from '../program/launchers.ts';
import type { MemoryWatch } from '../program/out-of-memory.ts';
import { adoptProcess, openTaskLog, type Program, type ProgramExit, watchMemory } from '../program/program.ts';
import { SYSTEM_ENVIRONMENT } from './command.ts';
import { dumpProcesses, reserveLowPids, restoreProcesses } from './criu.ts';
import type { TaskFiles } from './files.ts';
import { connectionsOf, innerPid, memoryBytesOf, outsidePathsOf, stampFiles } from './inspect.ts';
import { checkHdf5Files, checkListedFolders, checkOpenFiles, Obstacle } from './open-files.ts';
import { isAnyInLongWrite, LostOutput, pausePipeWriters, rejectLongWrites } from './pipe-writes.ts';
import { ROOT_PID, Sandbox, type SandboxConfig, VISIBLE_HOME } from './sandbox.ts';

const STATUS_FILE = 'exit/status';
/**
 * Starts the program, and stores its exit code. `setsid --fork` leaves the root to the sandbox's first process, which
 * is its parent after a restore too.
 */
const START_SCRIPT = `cd ${VISIBLE_HOME}/work
setsid --fork sh -c '"$@"; echo $? > ${VISIBLE_HOME}/${STATUS_FILE}' sh "$@" </dev/null`;
const COMMAND_SCRIPT = `cd ${VISIBLE_HOME}/work\n"$@"`;
const IN_DUMP = 'the node is writing an image of the task';
const EXIT_POLL_MS = 100;
/** How long a frozen task's connections get to show that data still arrives. */
const TRAFFIC_WAIT_MS = SECOND_MS;
/** How long a dump waits for an obstacle to go away, and how often it checks. */
const OBSTACLE_WAIT_MS = 10 * SECOND_MS;
const OBSTACLE_POLL_MS = 250;

/** Opens a sandbox and the log, and closes them again if `run` rejects. */
async function inSandbox(
  sandboxConfig: SandboxConfig,
  facts: ProcessFacts | null,
  run: (sandbox: Sandbox, log: LogFile) => Promise<void>,
): Promise<readonly [Sandbox, LogFile]> {
  const sandbox = await Sandbox.open(sandboxConfig, facts?.clocks ?? null);
  let log: LogFile | undefined;
  try {
    log = openTaskLog(sandboxConfig.logPath, sandboxConfig.user);
    await run(sandbox, log);
    return [sandbox, log];
  } catch (error) {
    await sandbox.close();
    log?.close();
    throw error;
  }
}

function sandboxedInvocation(sandbox: Sandbox, script: string, invocation: Invocation): Invocation {
  const { command, environment } = withoutPrivileges((words) => sandbox.enter(script, words, []), invocation);
  return { command, environment: { ...environment, PATH: SYSTEM_ENVIRONMENT.PATH } };
}

export class SuspendableProcess {
  readonly program: Program;
  /** Writes the last image when the program is stopped with a dump. It resolves to false if that failed. */
  onStop: () => Promise<boolean> = async () => false;
  readonly #place: SandboxConfig;
  readonly #files: TaskFiles;
  readonly #sandbox: Sandbox;
  readonly #logId: string;
  readonly #target: SignalTarget;
  /** True once a stop has sent a signal. An image with that signal would end its program on the next node. */
  #wasSignaled = false;
  /** Why the agent has ended the program in a dump, or null if it has not. */
  #damage: string | null = null;
  /** The program may still know its open files by the identities that they had on earlier nodes. */
  #earlierHdf5Files: readonly FileIdentity[] = [];
  readonly #preparedPaths = new Set<string>();

  private constructor(
    sandboxConfig: SandboxConfig,
    files: TaskFiles,
    [sandbox, log]: readonly [Sandbox, LogFile],
    memory: MemoryWatch,
    environment: Environment,
  ) {
    this.#place = sandboxConfig;
    this.#files = files;
    this.#sandbox = sandbox;
    const mount = /^mnt_id:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${log.fd}`, 'latin1'))?.[1];
    this.#logId = `file[${Number(mount).toString(16)}:${fstatSync(log.fd, { bigint: true }).ino.toString(16)}]`;
    const root = sandbox.topProcesses().find((pid) => innerPid(pid) === ROOT_PID);
    // A short program may have ended already.
    const target = processGroupTarget(root ?? sandbox.firstPid);
    this.#target = target;
    const hasEnded = watchExit(root);
    const interrupt = (): void => {
      this.#wasSignaled ||= !hasEnded();
    };
    let ownExit: ProgramExit | null = null;
    const program = adoptProcess({
      target: {
        ...target,
        send(pid, signal) {
          interrupt();
          return target.send(pid, signal);
        },
        kill() {
          interrupt();
          target.kill();
        },
        dump: () => this.onStop(),
      },
      exited: waitForExit(hasEnded, sandboxConfig.home).then((exit) => {
        if (exit.exitCode !== null && !this.#wasSignaled) ownExit = exit;
        return exit;
      }),
      memory,
      user: sandboxConfig.user,
      commands: new Commands(
        processLauncher(
          (command) => sandboxedInvocation(sandbox, COMMAND_SCRIPT, { command, environment }),
          '/',
          dirname(sandboxConfig.logPath),
        ),
      ),
      cleanUp: () => sandbox.close().finally(() => log.close()),
    });
    const ended = program.ended.then((exit): ProgramExit => {
      if (this.#damage !== null)
        return { exitCode: null, signal: 'SIGKILL', problem: this.#damage, isNodeProblem: true };
      // A stop waits for an image, and the program can finish in that time.
      return ownExit === null ? exit : { ...exit, ...ownExit, problem: exit.problem, endedByItself: true };
    });
    this.program = { ...program, ended };
  }

  static async start(
    sandboxConfig: SandboxConfig,
    files: TaskFiles,
    invocation: Invocation,
  ): Promise<SuspendableProcess> {
    const memory = watchMemory(sandboxConfig);
    const opened = await inSandbox(sandboxConfig, null, async (sandbox, { fd }) => {
      await reserveLowPids(sandbox);
      const { command, environment: env } = sandboxedInvocation(sandbox, START_SCRIPT, invocation);
      const [program = '', ...args] = command;
      const [code] = await once(spawn(program, args, { cwd: '/', env, stdio: ['ignore', fd, fd] }), 'exit');
      if (code !== 0) throw new Error("cannot start the program in the task's namespaces");
    });
    return new SuspendableProcess(sandboxConfig, files, opened, memory, invocation.environment);
  }

  /** Continues the image in the task's home, whose folders must be empty. The environment is for commands. */
  static async restore(
    sandboxConfig: SandboxConfig,
    files: TaskFiles,
    facts: ProcessFacts,
    signal: AbortSignal,
    environment: Environment = {},
  ): Promise<SuspendableProcess> {
    const memory = watchMemory(sandboxConfig);
    await files.unpack(signal);
    const opened = await inSandbox(sandboxConfig, facts, async (sandbox, { fd }) => {
      await checkListedFolders(sandbox, facts.listedFolders);
      await checkHdf5Files(sandbox, facts.hdf5Files ?? [], sandboxConfig.user);
      await restoreProcesses(sandbox, sandboxConfig, facts, { fd, signal });
    });
    const restored = new SuspendableProcess(sandboxConfig, files, opened, memory, environment);
    restored.#earlierHdf5Files = facts.hdf5Files ?? [];
    const byInnerPid = new Map(restored.#pids().map((pid) => [innerPid(pid), pid]));
    for (const pid of facts.pausedPids?.flatMap((paused) => byInnerPid.get(paused) ?? []) ?? [])
      sendSignal(pid, 'SIGCONT', false);
    return restored;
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
    const { commands } = this.program;
    try {
      await commands?.forbid(IN_DUMP);
      return await this.#dumpWhenPossible(isFinal, signal, maxWaitMs);
    } finally {
      commands?.allow(IN_DUMP);
    }
  }

  async #dumpWhenPossible(isFinal: boolean, signal: AbortSignal, maxWaitMs: number): Promise<ProcessFacts> {
    for (const untilMs = performance.now() + Math.min(maxWaitMs, OBSTACLE_WAIT_MS); ;) {
      try {
        // These checks count only when the task is frozen, but this saves the dump.
        this.#rejectObstacles();
        rejectLongWrites(this.#pids());
        await checkOpenFiles(this.#target.list(), this.#place.user);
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
      const paused = await pausePipeWriters(this.#target.list().filter(({ pid }) => !stoppedByTask.has(pid)));
      const lastPid = await dumpProcesses(this.#sandbox, this.#place, this.#logId, signal);
      // Python can also have started just before CRIU froze the task.
      if (isAnyInLongWrite(this.#pids().filter((pid) => !paused.includes(pid) && !stoppedByTask.has(pid))))
        throw new LostOutput();
      const clocks = this.#sandbox.clocks();
      const pids = this.#pids();
      const connections = connectionsOf(pids).idle;
      const [outsideFiles] = await settleAll(
        stampFiles(outsidePathsOf(pids, this.#place.logPath), this.#place.user),
        this.#files.pack(this.program.writers.mappedInodes(), isFinal, signal),
        sleep(connections === 0 ? 0 : TRAFFIC_WAIT_MS),
      );
      this.#rejectObstacles();
      const open = await checkOpenFiles(this.#target.list(), this.#place.user);
      const hdf5Files =
        open.hdf5Files.length === 0 ? [] : withoutRepeats([...this.#earlierHdf5Files, ...open.hdf5Files]);
      if (hdf5Files.length > MAX_HDF5_FILES) throw new Obstacle('the program has too many files of HDF5 open');
      staysFrozen = isFinal;
      return {
        clocks,
        lastPid,
        logId: this.#logId,
        outsideFiles,
        listedFolders: open.listedFolders,
        connections,
        ...(hdf5Files.length > 0 && { hdf5Files }),
        ...(paused.length > 0 && { pausedPids: paused.map(innerPid) }),
      };
    } catch (error) {
      if (error instanceof LostOutput) {
        this.#damage = error.message;
        this.#target.kill();
      }
      throw error;
    } finally {
      if (!staysFrozen) {
        await this.#files.resume().catch(() => {});
        // Children continue first, so that a shell with job control does not see one of them stopped.
        for (const pid of this.#pids().reverse()) if (!stoppedByTask.has(pid)) sendSignal(pid, 'SIGCONT', false);
      }
    }
  }

  /**
   * Throws `Obstacle` for an orphaned background process, or for TCP connections that a move would break. It throws a
   * plain error if the program has ended.
   */
  #rejectObstacles(): void {
    const top = this.#sandbox.topProcesses();
    if (!top.includes(this.#target.root) || this.#wasSignaled) throw new Error('the program has ended');
    if (top.length > 1) {
      throw new Obstacle(
        'a background process has outlived its parent, and an image would lack it. Let its script wait for it',
      );
    }
    const { internal, inUse } = connectionsOf(this.#pids());
    if (internal > 0) {
      throw new Obstacle(
        'processes of the task are connected to each other over TCP, and a move would close that connection. Use Unix sockets, or write checkpoints',
      );
    }
    if (inUse > 0) {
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

const withoutRepeats = (files: readonly FileIdentity[]): FileIdentity[] => [
  ...new Map(files.map((file) => [`${file.id} ${file.path}`, file])).values(),
];

/** Returns a function that tells whether the root has ended. It is not the agent's child, so the agent has to poll. */
function watchExit(root: number | undefined): () => boolean {
  const startedTicks = root === undefined ? undefined : processStat(root)?.startedTicks;
  return () => {
    const stat = root === undefined ? null : processStat(root);
    return stat === null || stat.startedTicks !== startedTicks || hasExited(stat);
  };
}

async function waitForExit(hasEnded: () => boolean, home: string): Promise<ProgramExit> {
  while (!hasEnded()) await sleep(EXIT_POLL_MS);
  const code = await readStatus(join(home, STATUS_FILE)).catch(() => undefined);
  return code === undefined
    ? { exitCode: null, signal: 'SIGKILL', problem: null }
    : { exitCode: code, signal: null, problem: null };
}

async function readStatus(path: string): Promise<number | undefined> {
  const code = /^(\d{1,3})\n$/.exec((await readRegularFile(path, 8)).toString('latin1'))?.[1];
  return code === undefined ? undefined : Number(code);
}
