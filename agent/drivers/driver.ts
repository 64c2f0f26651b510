/**
 * The interface between the agent and the code that runs a workload. docker.ts implements it for containers, process.ts
 * for processes, and ../tasks/bridge.ts for tasks.
 */
import type { WorkloadHealth } from '@synkti/core/gossip/member';
import type { Pins } from '@synkti/core/release/proven-version';
import type { Result } from '@synkti/core/result';
import type { Log } from '../base/log.ts';
import type { ReadSecret } from '../base/secrets.ts';
import type { WorkloadAccess } from '../roles/access.ts';
import type { RegistryLogin } from './docker-images.ts';

/** Runs one workload. A driver never throws: errors show up in the workload's health and in the log. */
export interface Driver {
  /** Starts the workload and keeps it running until `stop` is called. Call it only once. */
  start(): void;
  /**
   * Stops the workload, sends SIGKILL to what is left after `timeoutMs`, and finally reports the health `stopped`. Call
   * it only once. It may be called before `start`.
   */
  stop(timeoutMs: number): void;
  requests(): Promise<RequestCounts>;
  /** How many times in a row the program has exited soon after starting. It is absent if the driver does not count. */
  readonly exits?: number;
  /** Why the program last exited or failed to start. */
  readonly lastExit?: string | undefined;
  /** Returns the end of the program's output. If this is absent or returns '', read the workload's log file instead. */
  lastOutput?(): Promise<string>;
  /** The result of the latest health check, if several checks in a row have failed. */
  readonly failedCheck?: string | undefined;
  /** Kills the workload's processes and cancels its timers. The agent calls this when it exits. */
  close(): Promise<void>;
}

export interface RequestCounts {
  /** The number of requests in progress, or null if it is unknown. */
  readonly inFlight: number | null;
  /**
   * The number of requests since the workload started, or null if the workload does not report it. It is absent if the
   * workload has reported nothing, and `inFlight` is then the number of its connections.
   */
  readonly total?: number | null;
  /** An answer relay's recent statistics (core/relay/recent.ts), or vLLM's context length (core/engine/context.ts). */
  readonly answers?: string;
}

/** What the agent provides to every driver. */
export interface DriverContext {
  /** The address on which the workload should listen, which is either `0.0.0.0` or the node's own address. */
  readonly bindAddress: string;
  /** The variables that the agent adds to the workload's environment. */
  readonly environment: Readonly<Record<string, string>>;
  /** The indexes of the workload's GPUs. There are none if it needs no GPU or the node does not know its devices. */
  readonly devices?: readonly number[];
  /** The folder for the workloads' log files. */
  readonly logDir: string;
  /**
   * True if a container's output must be copied to its log file while it runs. Otherwise, that waits until it exits.
   */
  readonly copiesOutput: boolean;
  /** The folder for state that must survive a restart of the agent. */
  readonly stateDir: string;
  /** The user that runs a process workload. The default is the agent's user. */
  readonly user?: number | undefined;
  /** True if the agent has the capabilities to act as other users, which workloads must not inherit. */
  readonly hasTaskPrivileges: boolean;
  /** Prepares the credentials for the workload's IAM role. If it is absent, the workload gets no credentials. */
  readonly access?: WorkloadAccess;
  readonly readSecret: ReadSecret;
  /** Returns a login for ECR in a Region. It is absent if the node must not ask AWS for one. */
  readonly readEcrLogin?: (region: string) => Promise<Result<RegistryLogin>>;
  /** The images and models that have passed the trial of the node's version, and a way to report those that run. */
  readonly pins?: { recorded(): Pins; report(key: string, value: string): void };
  readonly log: Log['write'];
  /** Called whenever the workload's health changes. */
  readonly onHealth: (health: WorkloadHealth) => void;
}
