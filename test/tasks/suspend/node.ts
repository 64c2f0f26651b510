/** Nodes for tests and benchmarks of `suspend`. Each is a process of probe.ts. Only root can start them. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, chownSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { SaveResult } from '@synkti/agent/tasks/checkpoint/save-result';
import { BUCKET, type Bucket, newRoot } from '@synkti/agent/test/tasks/world';
import type { CheckpointRef, TaskSpec } from '@synkti/core/tasks/queue/task';
import { SPEC } from '@synkti/core/test/tasks/worker/samples';
import { transferProgram } from '@synkti/embedded/transfer-program';
import { CRIU } from '@synkti/testing/programs';
import { build } from 'esbuild';
import { SUSPEND_CAPABILITIES, TASK_CAPABILITIES } from '../../../lib/node/task-users.ts';
import type { ProbeConfig, ProbeRequest } from './probe.ts';

// biome-ignore lint/suspicious/noExplicitAny: the tests know the fields of each type
type Message = Readonly<Record<string, any>>;

const AGENT = 69_999;
let bundling: Promise<string> | undefined;

async function bundleProbe(): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [join(import.meta.dirname, 'probe.ts')],
    ...({ write: false, bundle: true, platform: 'node', format: 'esm', logLevel: 'error' } as const),
    mainFields: ['module', 'main'],
    banner: { js: "import{createRequire as __cr}from'node:module';const require=__cr(import.meta.url);" },
    define: { SYNKTI_TRANSFER_PROGRAM: JSON.stringify(await transferProgram()) },
  });
  return outputFiles[0]?.text ?? '';
}

export const suspendTask = (id: string, command: readonly string[], change: Partial<TaskSpec> = {}): TaskSpec => ({
  ...SPEC,
  id,
  run: 1,
  data: [],
  environment: {},
  resume: null,
  gpuMemoryMiB: 0,
  suspend: true,
  work: { kind: 'process', command },
  checkpoint: { folder: 'image', intervalMs: null, notify: { by: 'none' } },
  ...change,
});

export class TestNode {
  readonly stateDir = newRoot();
  readonly messages: Message[] = [];
  #child!: ChildProcess;
  #spec!: TaskSpec;
  #fencingToken = 0;
  #seq = 0;

  static async start(bucket: Pick<Bucket, 'endpoint'>, change: Partial<ProbeConfig> = {}): Promise<TestNode> {
    const node = new TestNode();
    const { stateDir } = node;
    chownSync(stateDir, AGENT, AGENT);
    chmodSync(stateDir, 0o711);
    bundling ??= bundleProbe();
    writeFileSync(join(stateDir, 'probe.mjs'), await bundling);
    const config = { endpoint: bucket.endpoint.url, bucket: BUCKET, stateDir, criuFolder: CRIU, ...change };
    const capabilities = `${TASK_CAPABILITIES} ${SUSPEND_CAPABILITIES}`
      .replaceAll('CAP_', '+')
      .replaceAll(' ', ',')
      .toLowerCase();
    const user = [`--reuid=${AGENT}`, `--regid=${AGENT}`, '--clear-groups', '--no-new-privs'];
    const command = [process.execPath, join(stateDir, 'probe.mjs'), JSON.stringify(config)];
    node.#child = spawn(
      'setpriv',
      [...user, `--inh-caps=${capabilities}`, `--ambient-caps=${capabilities}`, ...command],
      {
        cwd: '/',
        env: { PATH: '/usr/bin:/bin', HOME: stateDir, NODE_NO_WARNINGS: '1' },
        stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
      },
    );
    node.#child.on('message', (message) => node.messages.push(message as Message));
    await node.next('ready');
    return node;
  }

  /** The folder of the latest task, which it sees as /srv/task. */
  get home(): string {
    return join(this.stateDir, 'running', this.#spec.id);
  }

  get log(): string {
    const path = join(this.stateDir, 'tasks', `${this.#spec.id}.1.${this.#fencingToken}`, 'task.log');
    return existsSync(path) ? readFileSync(path, 'utf8') : '';
  }

  /** Resolves to the event `task-started`. */
  async run(spec: TaskSpec, restore: CheckpointRef | null = null): Promise<Message> {
    this.#spec = spec;
    this.#fencingToken = (restore?.fencingToken ?? 0) + 1;
    this.#send({ type: 'run', id: spec.id, spec, fencingToken: this.#fencingToken, restore });
    return this.next('task-started');
  }

  /** Waits for the first message of a type about the latest task. */
  async next(type: string, matches: (message: Message) => boolean = () => true): Promise<Message> {
    const find = (wanted: string) =>
      this.messages.find((one) => one.type === wanted && (one.task ?? this.#key) === this.#key && matches(one));
    await this.#until(
      () => find(type) !== undefined,
      type === 'task-started' ? () => find('task-ended')?.problem : undefined,
    );
    return find(type) as Message;
  }

  /** Waits until the task has printed a text. */
  async prints(text: string): Promise<void> {
    const hasEnded = () => this.messages.some(({ type, task }) => type === 'task-ended' && task === this.#key);
    await this.#until(
      () => this.log.includes(text),
      () => hasEnded() && `The task ended with: ${this.log}`,
    );
  }

  /** Creates a file in the task's working folder, for which its program waits. */
  allow(name = 'go'): void {
    writeFileSync(join(this.home, 'work', name), '');
  }

  async save(): Promise<SaveResult> {
    const seq = ++this.#seq;
    this.#send({ type: 'save', id: this.#spec.id, seq });
    return (await this.next('save-result', (message) => message.seq === seq)).result;
  }

  /** Like `save`, but it must succeed. */
  async saved(): Promise<CheckpointRef & { readonly sentBytes: number }> {
    const result = await this.save();
    if (!result.ok) throw new Error(result.error);
    const { checkpoint, stateDoneMs, sentBytes } = result.value;
    return { ...checkpoint, doneMs: stateDoneMs, sentBytes };
  }

  stop({ suspends = true, timeoutMs = 600_000 } = {}): Promise<Message> {
    this.#send({ type: 'stop', id: this.#spec.id, timeoutMs, suspends });
    return this.next('task-ended');
  }

  /** Does what an outage of S3 does, or its end. */
  /** Does what a drain does. */
  async suspend(): Promise<CheckpointRef> {
    await this.stop();
    return this.saved();
  }

  saveOutput(): Promise<Message> {
    this.#send({ type: 'save-output', id: this.#spec.id });
    return this.next('output-saved');
  }

  /** Ends the agent without a chance to clean up. */
  crash(): void {
    this.#child.kill('SIGKILL');
  }

  async close(): Promise<void> {
    if (this.#child.exitCode === null && this.#child.signalCode === null) {
      const exited = once(this.#child, 'exit');
      if (this.#child.connected) this.#child.disconnect();
      await exited;
    }
    rmSync(this.stateDir, { recursive: true, force: true });
  }

  get #key(): string {
    return `${this.#spec?.id}.1`;
  }

  #send(request: ProbeRequest): void {
    this.#child.send(request);
  }

  async #until(isMet: () => boolean, problem: () => unknown = () => false): Promise<void> {
    for (;;) {
      const found = problem() || (this.#child.exitCode !== null && 'The probe has ended.');
      if (isMet()) return;
      if (found) throw new Error(String(found));
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
  }
}
