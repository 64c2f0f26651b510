/** Runs the agent of the local cluster. An agent that crashes is restarted, and a node that ends is replaced. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { packageRoot } from '@synkti/client/terminal';
import { TAG } from '@synkti/core/cloud/tags';
import { POWER_OFF_EXIT_CODE } from '@synkti/core/node/port';
import { NEW_WORK_SIGNAL } from '@synkti/core/tasks/worker/port';
import { messageOf } from '@synkti/core/text/error-message';
import { SECOND_MS } from '@synkti/core/units';
import { Imds, Machines, type RunDir, SYSTEM_CLOCK } from '@synkti/emulator/parts';
import { findEngine } from './docker.ts';
import { type Instance, metadataOf, newInstance } from './instance.ts';
import { removeTree } from './scratch.ts';
import { LOOPBACK } from './spec.ts';

const POLL_MS = 10;
/** The agent repeats a failed step of its start forever. On one machine, a problem that lasts this long will stay. */
const PROBLEM_MS = 5 * SECOND_MS;
/** An agent that reports no problem may only be slow, on a busy machine. */
const SILENCE_MS = 30 * SECOND_MS;
const AGENT = [process.execPath, '--expose-gc', join(packageRoot(), 'dist', 'agent.mjs')];

export class Nodes {
  readonly machines: Machines;
  current: Instance;
  readonly #failure = new AbortController();
  /** Aborts if a replacement cannot start. */
  readonly failed: AbortSignal = this.#failure.signal;
  readonly #engine = findEngine();
  #variables: Readonly<Record<string, string>> = {};
  #imds: Imds | undefined;
  #generation = 1;
  #state: 'starting' | 'exited' | 'serving' = 'starting';

  constructor(runDir: RunDir, instanceType: string, command: readonly string[] = AGENT) {
    this.current = newInstance(instanceType, this.#generation);
    this.machines = new Machines({
      runDir,
      command,
      unit: 'synkti',
      containers: this.#engine,
      restarts: { finalExitCodes: [POWER_OFF_EXIT_CODE] },
      onEvent: (event) => {
        if (event.type !== 'ended') return;
        if (this.#state !== 'serving') this.#state = 'exited';
        else if (event.next?.restart === false) void this.#replace();
      },
    });
  }

  /** @param variables the environment of each agent, which its tasks inherit apart from the credentials */
  async start(variables: Readonly<Record<string, string>>): Promise<void> {
    this.#imds = await Imds.start({
      host: LOOPBACK,
      port: 0,
      tree: () => metadataOf(this.current),
      interruption: () => ({ busy: false, delayMs: 0 }),
      now: SYSTEM_CLOCK.now,
    });
    this.#variables = { ...variables, AWS_EC2_METADATA_SERVICE_ENDPOINT: this.#imds.url };
    this.#boot();
  }

  /** @throws Error with the end of the agent's log */
  async untilServing(): Promise<void> {
    const { id, tags } = this.current;
    const log = (): string[] => this.machines.consoleOf(id).trimEnd().split('\n');
    // Counting the pauses leaves out the time in which this machine sleeps.
    for (let waitedMs = 0; tags[TAG.state] !== 'serving'; waitedMs += POLL_MS) {
      const hasExited = this.#state === 'exited';
      await sleep(POLL_MS);
      const isStuck = waitedMs > PROBLEM_MS && /"level":"(warn|error)"/.test(log().at(-1) ?? '');
      if (!hasExited && !isStuck && waitedMs < SILENCE_MS) continue;
      const end = log()
        .slice(-15)
        .map((line) => line.slice(0, 500));
      throw new Error(
        [`Its agent ${hasExited ? 'has exited' : 'does not get ready'}. Its log ends with:`, ...end].join('\n'),
      );
    }
    this.#state = 'serving';
  }

  /** An agent that has drained, as after SIGTERM, would wait minutes for a launch that this cluster refuses. */
  replaceIfDrained(): void {
    if (this.#state === 'serving' && this.current.tags[TAG.state] === 'drained') void this.#replace();
  }

  announceWork(): void {
    this.machines.get(this.current.id)?.signalMain(NEW_WORK_SIGNAL);
  }

  async stop(): Promise<void> {
    await this.machines.stop();
    await this.#imds?.close();
  }

  #boot(): void {
    const { id } = this.current;
    const directory = this.machines.directoryOf(id);
    mkdirSync(join(directory, 'shared'), { recursive: true });
    this.#state = 'starting';
    this.machines.boot(id, {
      ...this.#variables,
      SYNKTI_BIND_ADDRESS: LOOPBACK,
      SYNKTI_HTTP: `${LOOPBACK}:0`,
      SYNKTI_STATE_DIR: join(directory, 'state'),
      // This tells the agent that the machine is not its own.
      SYNKTI_SHARED_FOLDER: join(directory, 'shared'),
      SYNKTI_CONTAINER_OWNER: this.machines.markOf(id),
      ...(this.#engine && { SYNKTI_DOCKER_SOCKET: this.#engine.socket }),
    });
  }

  async #replace(): Promise<void> {
    const { id, type } = this.current;
    this.#state = 'exited';
    try {
      await this.machines.powerOff(id);
      await removeTree(this.machines.directoryOf(id));
      this.current = newInstance(type, ++this.#generation);
      this.#boot();
      await this.untilServing();
    } catch (error) {
      process.stderr.write(`The local cluster cannot replace its node: ${messageOf(error)}\n`);
      this.#failure.abort();
    }
  }
}
