import { appendFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { MIB } from '@synkti/core/units';
import { type ContainerEngine, removeContainers } from './containers.ts';
import { Machine, type MachineEvent } from './machine.ts';
import { MACHINE_MARK } from './processes.ts';
import { type Reaper, startReaper } from './reaper.ts';
import { DEFAULT_RESTARTS, type RestartPolicy } from './restart.ts';
import type { RunDir } from './run-dir.ts';

/** OpenSSL and uv read the first variable, and Python's requests, which Poetry uses, reads the second. */
const CERTIFICATES = /^(SSL_CERT_FILE|REQUESTS_CA_BUNDLE)$/;

export interface MachinesOptions {
  readonly runDir: RunDir;
  /** Main process of every node: program and arguments, without a shell. */
  readonly command: readonly string[];
  /** Name of its systemd unit. Default `main`. */
  readonly unit?: string | undefined;
  readonly restarts?: Partial<RestartPolicy>;
  /** Default: machines start no containers. */
  readonly containers?: ContainerEngine | undefined;
  /** Size at which a node's log file is rotated; default 8 MiB. */
  readonly maxLogBytes?: number;
  readonly onEvent?: (event: MachineEvent) => void;
}

/** Runs nodes as processes of this system. */
export class Machines {
  readonly #options: MachinesOptions;
  readonly #restarts: RestartPolicy;
  readonly #machines = new Map<string, Machine>();
  readonly #reaper: Reaper;
  #stopped = false;

  constructor(options: MachinesOptions) {
    this.#options = options;
    this.#restarts = { ...DEFAULT_RESTARTS, ...options.restarts };
    this.#reaper = startReaper(options.runDir, options.containers);
  }

  /** Returns the value of `MACHINE_MARK` for a machine. */
  markOf(instanceId: string): string {
    return `${this.#options.runDir.runId}/${instanceId}`;
  }

  /** Deletes this file, too, if the emulator is killed. */
  watchFile(path: string): void {
    this.#reaper.watchFile(path);
  }

  /** Returns `<runDir>/<instance id>`: the node's working directory, with `agent.log`. */
  directoryOf(instanceId: string): string {
    return join(this.#options.runDir.path, instanceId);
  }

  /** Returns the recent output of the node's main process. */
  consoleOf(instanceId: string): string {
    const path = join(this.directoryOf(instanceId), 'agent.log');
    return existsSync(path) ? readFileSync(path, 'utf8') : '';
  }

  /** Adds a line to what {@link consoleOf} returns. */
  print(instanceId: string, line: string): void {
    if (this.#stopped) return;
    mkdirSync(this.directoryOf(instanceId), { recursive: true });
    appendFileSync(join(this.directoryOf(instanceId), 'agent.log'), `${line}\n`);
  }

  /**
   * Starts a node's main process. Besides `environment`, it gets only PATH, HOME, and the marker variable. The user's
   * credentials, profiles, and NODE_OPTIONS do not reach a node. By default, `command` is the same for all nodes.
   */
  boot(
    instanceId: string,
    environment: Readonly<Record<string, string>>,
    command: readonly string[] = this.#options.command,
  ): void {
    if (!/^[\w.-]{1,64}$/.test(instanceId) || instanceId.startsWith('.')) {
      throw new RangeError(`'${instanceId}' is not a valid instance ID`);
    }
    if (this.#machines.has(instanceId)) throw new RangeError(`${instanceId} has already been booted`);
    // The emulator stopped during the boot.
    if (this.#stopped) return;
    const value = this.markOf(instanceId);
    const directory = this.directoryOf(instanceId);
    const machine = new Machine({
      instanceId,
      command,
      unit: this.#options.unit ?? 'main',
      environment: {
        PATH: process.env.PATH ?? '/usr/local/bin:/usr/bin:/bin',
        HOME: directory,
        // Machines use the network of this computer, whose proxy may have its own certificate authority.
        ...Object.fromEntries(Object.entries(process.env).filter(([name]) => CERTIFICATES.test(name))),
        ...environment,
        [MACHINE_MARK]: value,
      },
      directory,
      mark: `${MACHINE_MARK}=${value}`,
      restarts: this.#restarts,
      maxLogBytes: this.#options.maxLogBytes ?? 8 * MIB,
      onEvent: this.#options.onEvent ?? (() => {}),
      onGroup: (pid) => this.#reaper.watchGroup(pid),
    });
    this.#machines.set(instanceId, machine);
  }

  get(instanceId: string): Machine | undefined {
    return this.#machines.get(instanceId);
  }

  /**
   * Sends SIGTERM to the main process, and powers off when it exits or after `timeoutMs`. Does nothing for an unknown
   * ID.
   */
  async terminate(instanceId: string, timeoutMs: number): Promise<void> {
    await this.#machines.get(instanceId)?.shutDown(timeoutMs);
    await this.#removeContainers(instanceId);
  }

  /** Sends SIGKILL to all processes of a node. Does nothing for an unknown ID. */
  async powerOff(instanceId: string): Promise<void> {
    await Promise.all([this.#machines.get(instanceId)?.powerOff(), this.#removeContainers(instanceId)]);
  }

  /** Stops all machines and their processes, but keeps their files. Idempotent. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all([...this.#machines.values()].map((machine) => machine.powerOff()));
    // This also finds the containers that the engine was still creating when their machine ended.
    await this.#removeContainers();
    await this.#reaper.dismiss();
  }

  /** Of one machine, or of all. */
  async #removeContainers(instanceId = ''): Promise<void> {
    const { containers } = this.#options;
    if (containers !== undefined) await removeContainers(containers, this.markOf(instanceId));
  }
}
