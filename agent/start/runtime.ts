/**
 * The objects that all parts of the agent share. main.ts builds them in two stages: the `Runtime` exists from the
 * start, and becomes an `Agent` once the instance is identified.
 */
import type { ClientConfig } from '@synkti/aws/client';
import type { Cloud } from '@synkti/aws/cloud';
import { VERSION } from '@synkti/aws/version';
import type { POWER_OFF_EXIT_CODE } from '@synkti/core/node/port';
import type { Context } from '@synkti/core/time';
import type { Log } from '../base/log.ts';
import type { Config } from '../machine/config.ts';
import type { Identity } from '../metadata/identity.ts';
import { createImds, type Imds } from '../metadata/imds.ts';
import type { AgentStatus } from '../monitoring/pages.ts';
import { recordCleanExit } from './terminate-self.ts';

/** The exit codes of an orderly shutdown. The second one makes the machine power off. */
type ExitCode = 0 | typeof POWER_OFF_EXIT_CODE;

export interface Runtime {
  readonly config: Config;
  readonly log: Log;
  readonly clock: () => Context;
  readonly imds: Imds;
  /** What the status pages report. Each startup phase updates it. */
  readonly status: AgentStatus;
  /** Functions that release resources. `exit` calls them in reverse order, and then waits for all of them. */
  readonly closers: (() => void | Promise<void>)[];
  /** Aborts when `exit` is called, which stops all background loops. */
  readonly shutdown: AbortSignal;
  /** Releases all resources, and ends the process. */
  readonly exit: (code: ExitCode) => Promise<void>;
}

/** The runtime of an agent that knows its instance, and can therefore call AWS. */
export interface Agent extends Runtime {
  readonly identity: Identity;
  readonly client: ClientConfig;
  readonly cloud: Cloud;
}

/** How long `exit` waits for the closers, of which the workloads are the slowest. */
const CLOSE_TIMEOUT_MS = 5_000;

export function createRuntime(config: Config, log: Log, clock: () => Context): Runtime {
  const shutdown = new AbortController();
  const imds = createImds({ clock, endpoint: config.imdsEndpoint });
  const closers: Runtime['closers'] = [() => imds.close()];
  const status: AgentStatus = { version: VERSION, startingStep: 'identity', running: null, imds: imds.counters };

  async function exit(code: ExitCode): Promise<void> {
    const forcedExit = setTimeout(() => process.exit(code), CLOSE_TIMEOUT_MS);
    shutdown.abort();
    await Promise.allSettled(closers.reverse().map(async (close) => close()));
    clearTimeout(forcedExit);
    if (code === 0) recordCleanExit(config.stateDir);
    log.write('info', 'agent-exited', { exitCode: code });
    process.exit(code);
  }

  return { config, log, clock, imds, status, closers, shutdown: shutdown.signal, exit };
}
