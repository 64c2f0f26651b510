import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { LogFile } from './log-file.ts';
import { findProcesses, HAS_PROC, hiddenProcesses, killAll, type ProcessUsage, signal, usageOf } from './processes.ts';
import { afterExit, type ProcessEnd, type RestartDecision, type RestartPolicy } from './restart.ts';
import { runShell, type ShellResult, type SystemRequest } from './shell.ts';

/** Events of a node's main process. */
export type MachineEvent =
  | { readonly type: 'started'; readonly instanceId: string; readonly pid: number; readonly start: number }
  | {
      readonly type: 'ended';
      readonly instanceId: string;
      readonly end: ProcessEnd;
      /** Reason why the process could not start, such as `spawn agent ENOENT`. */
      readonly error: string | null;
      /** Null during a shutdown, when the process is not restarted. */
      readonly next: RestartDecision | null;
    }
  /** A script has asked the machine to stop its unit, or to power off. */
  | { readonly type: 'stop-requested'; readonly instanceId: string }
  | { readonly type: 'off'; readonly instanceId: string };

export interface MachineOptions {
  readonly instanceId: string;
  /** Program and arguments, without a shell. */
  readonly command: readonly string[];
  /** Name of its systemd unit. */
  readonly unit: string;
  /** The complete environment of the process. */
  readonly environment: Readonly<Record<string, string>>;
  /** Working directory with `agent.log`. Created when missing. */
  readonly directory: string;
  /** `NAME=value` in the environment of its processes. */
  readonly mark: string;
  readonly restarts: RestartPolicy;
  readonly maxLogBytes: number;
  readonly onEvent: (event: MachineEvent) => void;
  /** Called for each new process group. */
  readonly onGroup: (pid: number) => void;
}

/** Time between SIGTERM and SIGKILL for a stopped unit, as in systemd. */
const STOP_MS = 90_000;

type Power = 'on' | 'going-down' | 'off';

/**
 * The processes of one node. The main process is restarted like a systemd service. When it exits, its remaining child
 * processes are killed (`KillMode=control-group`).
 */
export class Machine {
  readonly #options: MachineOptions;
  readonly #log: LogFile;
  readonly #startsMs: number[] = [];
  #child: ChildProcess | null = null;
  #exit: Promise<void> = Promise.resolve();
  #restart: NodeJS.Timeout | null = null;
  #power: Power = 'on';
  #stop: { killed: boolean } | null = null;
  #off: Promise<void> | null = null;
  #cpuOfEndedMs = 0;

  /** Starts the main process. @throws the system's error when the directory or log cannot be created. */
  constructor(options: MachineOptions) {
    this.#options = options;
    mkdirSync(options.directory, { recursive: true });
    this.#log = new LogFile(join(options.directory, 'agent.log'), options.maxLogBytes);
    this.#start();
  }

  /** Null while the process does not run. */
  get mainPid(): number | null {
    return this.#child?.pid ?? null;
  }

  /** Like `systemctl stop`: sends SIGTERM, then SIGKILL after the timeout, without a restart. The machine keeps running. */
  #stopMain(): void {
    const pid = this.#child?.pid;
    if (pid === undefined || this.#stop !== null) return;
    const stop = { killed: false };
    this.#stop = stop;
    signal(pid, 'SIGTERM');
    const timer = setTimeout(() => {
      stop.killed = true;
      signal(pid, 'SIGKILL');
    }, STOP_MS);
    void this.#exit.then(() => clearTimeout(timer));
  }

  /** Sends a signal to the main process. The restart rules apply if it exits. Returns false when it does not run. */
  signalMain(name: NodeJS.Signals): boolean {
    return this.#child?.pid === undefined ? false : signal(this.#child.pid, name);
  }

  /**
   * Runs a script, like a second session. Null when the machine is off. `onPowerOff` is called when the script requests a
   * power-off.
   */
  async shell(script: string, timeoutMs: number, onPowerOff: () => void): Promise<ShellResult | null> {
    if (this.#power !== 'on') return null;
    const { instanceId, directory, onEvent, onGroup, unit } = this.#options;
    // Use a separate session, which survives the main process but not the machine.
    const [name = '', value = ''] = this.#shellMark.split('=');
    const environment = { ...this.#options.environment, [name]: value };
    const onRequest = (request: SystemRequest): void => {
      if (request.verb === 'stop' || request.verb === 'poweroff') onEvent({ type: 'stop-requested', instanceId });
      switch (request.verb) {
        case 'stop':
          this.#stopMain();
          return;
        case 'restart':
          // The restart rules start it again.
          this.signalMain('SIGKILL');
          return;
        case 'kill':
          this.signalMain(request.signal);
          return;
        case 'poweroff':
          onPowerOff();
      }
    };
    // The real systemctl of a machine in a container sends no requests.
    if ('EMULATOR_CONTAINER' in environment && /\b(systemctl stop|poweroff)\b/.test(script)) {
      onEvent({ type: 'stop-requested', instanceId });
    }
    return runShell({ script, directory, environment, mainPid: this.mainPid, unit, timeoutMs, onRequest, onGroup });
  }

  /** Shuts down: sends SIGTERM to the main process, and powers off when it exits or after `timeoutMs`. */
  async shutDown(timeoutMs: number): Promise<void> {
    if (this.#power !== 'on') return this.#off ?? undefined;
    this.#goDown();
    const pid = this.#child?.pid;
    if (pid !== undefined) {
      signal(pid, 'SIGTERM');
      let timer: NodeJS.Timeout | undefined;
      await Promise.race([this.#exit, new Promise<void>((resolve) => (timer = setTimeout(resolve, timeoutMs)))]);
      clearTimeout(timer);
    }
    await this.powerOff();
  }

  /** Sends SIGKILL to all processes of this machine. Resolves when none remains. */
  powerOff(): Promise<void> {
    this.#off ??= this.#killEverything();
    return this.#off;
  }

  /**
   * Returns the current memory and the processor time. The time of processes that exited between measurements is
   * missing.
   */
  async usage(): Promise<ProcessUsage> {
    if (this.#power === 'off') return { processes: 0, rssBytes: 0, pssBytes: 0, cpuMs: this.#cpuOfEndedMs };
    const usage = await usageOf(HAS_PROC ? await findProcesses(this.#options.mark, this.#roots()) : []);
    return { ...usage, cpuMs: usage.cpuMs + this.#cpuOfEndedMs };
  }

  #roots(): number[] {
    return this.#child?.pid === undefined ? [] : [this.#child.pid];
  }

  #goDown(): void {
    if (this.#power === 'on') this.#power = 'going-down';
    if (this.#restart !== null) clearTimeout(this.#restart);
    this.#restart = null;
  }

  #start(): void {
    this.#restart = null;
    const { command, environment, directory, instanceId, onEvent, onGroup } = this.#options;
    const [program = '', ...args] = command;
    this.#startsMs.push(performance.now());
    if (this.#startsMs.length > 100) this.#startsMs.shift();
    const child = spawn(program, args, {
      cwd: directory,
      env: { ...environment },
      // Use a separate process group, so that Ctrl-C in the terminal does not reach the nodes.
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    this.#child = child;
    child.stdout?.on('data', (data: Buffer) => this.#log.write(data));
    child.stderr?.on('data', (data: Buffer) => this.#log.write(data));
    child.once('error', (error) => {
      // A running process can also report errors, such as a failed kill. Handle only failed starts here.
      if (child.pid === undefined) this.#ended(child, { exitCode: null, signal: null }, error.message);
    });
    child.once('exit', (exitCode, signalName) => this.#ended(child, { exitCode, signal: signalName }, null));
    if (child.pid === undefined) return;
    this.#exit = new Promise((resolve) => child.once('exit', () => resolve()));
    onGroup(child.pid);
    onEvent({ type: 'started', instanceId, pid: child.pid, start: this.#startsMs.length });
  }

  #ended(child: ChildProcess, end: ProcessEnd, error: string | null): void {
    if (this.#child !== child) return;
    this.#child = null;
    const { instanceId, mark, onEvent } = this.#options;
    const next = this.#power === 'on' ? this.#afterExit(end) : null;
    if (error !== null) this.#log.write(`could not be started: ${error}\n`);
    onEvent({ type: 'ended', instanceId, end, error, next });
    if (this.#power !== 'on') return;
    const leftovers = killAll(mark);
    if (next?.restart !== true) return;
    this.#restart = setTimeout(() => {
      void leftovers.then(() => {
        if (this.#power === 'on') this.#start();
      });
    }, next.afterMs);
  }

  get #shellMark(): string {
    return `${this.#options.mark}/shell`;
  }

  #afterExit(end: ProcessEnd): RestartDecision {
    const next = afterExit(this.#options.restarts, this.#startsMs, end, performance.now());
    if (this.#stop === null || (!next.restart && next.reason === 'final-code')) return next;
    return { restart: false, reason: this.#stop.killed ? 'stop-timeout' : 'stopped' };
  }

  async #killEverything(): Promise<void> {
    this.#goDown();
    const roots = this.#roots();
    const child = this.#child;
    const before = await this.#measureAndKill(roots);
    this.#cpuOfEndedMs += before;
    const left = [...(await killAll(this.#options.mark, roots)), ...(await killAll(this.#shellMark))];
    child?.stdout?.destroy();
    child?.stderr?.destroy();
    if (left.length > 0) this.#log.write(`could not be killed: ${left.join(' ')}\n`);
    else await this.#exit;
    this.#log.close();
    this.#power = 'off';
    this.#options.onEvent({ type: 'off', instanceId: this.#options.instanceId });
  }

  /** The process group is killed in the same turn of the event loop. The last measurement must not delay this. */
  async #measureAndKill(roots: readonly number[]): Promise<number> {
    const hidden = hiddenProcesses(this.#options.mark, roots);
    for (const pid of roots) signal(-pid, 'SIGKILL');
    for (const pid of hidden) signal(pid, 'SIGKILL');
    return (await usageOf(roots)).cpuMs;
  }
}
