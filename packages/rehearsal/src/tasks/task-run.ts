import { S3Client } from '@aws-sdk/client-s3';
import { tasksOf } from '@synkti/aws/tasks/room';
import { type QueueStore, queueStore } from '@synkti/aws/tasks/store';
import { transferWith } from '@synkti/aws/transfer';
import { userClientOptions } from '@synkti/client';
import { endOf, firstOf, stories, type TimelineEvent } from '@synkti/client/checks';
import type { NodeRow } from '@synkti/client/view';
import type { Spec } from '@synkti/core/spec/spec';
import { planGates } from '@synkti/core/tasks/gates/plan';
import { violatedRule } from '@synkti/core/tasks/rules';
import { messageOf } from '@synkti/core/text/error-message';
import { countText } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { HOUR_MS } from '@synkti/core/units';
import type { AwsEmulator, EmulatorEvent } from '@synkti/emulator';
import { hashData, submitTasks } from '@synkti/jobs/submit';
import type { PoolSettings } from '../pools.ts';
import { estimateMs } from '../scenario/default-plans.ts';
import { executionLogFolder, readExecutionLogs } from './execution-log.ts';
import type { SubmittedTask, TaskCost, TaskFacts } from './facts.ts';
import { readAgentEvents } from './own/agent-events.ts';
import { BucketWatch } from './own/bucket-watch.ts';
import { type OwnTaskFacts, type OwnTaskSpec, type StoredTask, usableNotices, withUsedFolder } from './own/facts.ts';
import { Pauses } from './pause.ts';
import { progressText, Register, type TaskCounts } from './register.ts';
import { provideSecrets } from './secrets.ts';
import type { MadeTasks, TaskSettings } from './settings.ts';

interface TaskRunOptions {
  readonly settings: TaskSettings;
  readonly cloud: AwsEmulator;
  /** Length of an interruption notice. */
  readonly noticeMs: number;
  readonly limitsUploads: boolean;
  /** Prints one line. */
  readonly report: (text: string) => void;
}

/** Margin for boots, interruptions, and expired leases, in addition to three times the expected run time. */
const LIMIT_MS = 120_000;
/** Interval of the progress lines. */
const PROGRESS_MS = 5_000;
/** Attempts of each call. With fault injection, several responses in a row may be lost. */
const ATTEMPTS = 8;

/** Manages the tasks of a rehearsal, from their submission to the facts for the checks. */
export class TaskRun {
  readonly #options: TaskRunOptions;
  readonly #register: Register;
  readonly #pauses: Pauses;
  readonly #logFolder: string;
  readonly #spec: Spec;
  #tasks: readonly SubmittedTask[] = [];
  /** Null: the rehearsal runs the example tasks. */
  #own: { readonly specs: readonly OwnTaskSpec[]; readonly bucket: BucketWatch } | null = null;
  #submittedMs = 0;
  #allEndedMs: number | null = null;
  #reportedMs = 0;
  #reported = '';

  constructor(options: TaskRunOptions, spec: Spec) {
    this.#options = options;
    this.#spec = spec;
    this.#register = new Register(spec.bucket);
    this.#pauses = new Pauses(options.cloud);
    this.#logFolder = executionLogFolder(options.cloud.runDir);
  }

  observe(event: EmulatorEvent): void {
    this.#register.observe(event);
    this.#own?.bucket.observe(event);
    if (this.#allEndedMs === null && this.#tasks.length > 0 && event.type === 'object' && this.#ended()) {
      this.#allEndedMs = event.atMs;
    }
  }

  /** Rejects with the error of the SDK. */
  async submit(signal: AbortSignal): Promise<void> {
    const { settings, report } = this.#options;
    const made = settings.make(this.#logFolder);
    this.#submittedMs = Date.now();
    this.#tasks = made.facts;
    if (made.own !== null) this.#own = { specs: made.own, bucket: new BucketWatch(this.#spec.bucket) };
    for (const note of provideSecrets(this.#options.cloud.secrets, this.#spec.cluster, made.specs)) report(note);
    await this.#put(made, signal);
    const submitted = `${countText(made.facts.length, 'task')} submitted`;
    // For a task without `expected`, the estimate is only a guess.
    const isKnown = made.facts.every(({ lengthMs }) => lengthMs !== null);
    const seconds = Math.round(this.#estimateMs / 1_000);
    report(isKnown ? `${submitted}; expected run time without interruptions: ${seconds} s` : submitted);
  }

  /** Submits tasks with the functions of `synkti submit`: all or none. */
  async #put({ specs, folders, localData, arrays }: MadeTasks, signal: AbortSignal): Promise<void> {
    const { bucket, cluster } = this.#spec;
    for (const task of specs) {
      const violation = violatedRule(task, tasksOf(this.#spec), bucket);
      if (violation !== null) throw new UserError(`The task ${task.id} ${violation}.`);
    }
    const { tasks, data } = await hashData(specs, localData);
    const plan = planGates(tasks, { arrays, known: new Map() });
    if (!plan.ok) throw new Error(`A task ${plan.error.problem}`);
    await this.withStore(async (store, client) => {
      const transfer = transferWith(client, bucket);
      // The queue is empty, so no ID is in use.
      const accepted = {
        cluster,
        tasks,
        store,
        client,
        transfer,
        folders,
        data,
        arrays,
        plan: plan.value,
        givenIds: false,
      };
      const end = await submitTasks(accepted, { signal });
      if (end.type === 'not-put' && end.why !== 'stopped') {
        throw new Error(`Cannot submit the tasks: ${messageOf(end.error)}`);
      }
    });
  }

  /** Gives access to the bucket with the keys of the user. */
  async withStore<T>(use: (store: QueueStore, client: S3Client) => Promise<T>): Promise<T> {
    const { region, endpoint, userKeys: keys } = this.#options.cloud;
    // An agent's client has too few sockets for a submission, and the wait for one counts toward its short timeout.
    const options = userClientOptions({ region, endpoint, profile: null, keys });
    const client = new S3Client({ ...options, maxAttempts: ATTEMPTS, forcePathStyle: true });
    try {
      return await use(queueStore(client, this.#spec.bucket), client);
    } finally {
      client.destroy();
    }
  }

  /** Empty for the example tasks. */
  get ownSpecs(): readonly OwnTaskSpec[] {
    return this.#own?.specs ?? [];
  }

  /** Returns what the bucket has of one of the user's tasks. */
  stored(key: string): StoredTask | undefined {
    return this.#own?.bucket.stored(key);
  }

  pause({ node }: NodeRow, lastsMs: number): void {
    const { report } = this.#options;
    const slot = node.slotLaunch === null ? node.instanceId : `slot ${node.slotLaunch.slot} (${node.instanceId})`;
    this.#pauses
      .pause(node.instanceId, lastsMs, () => report(`${slot} resumed after ${lastsMs / 1_000} s`))
      .catch((error) => report(`cannot suspend ${slot}: ${messageOf(error)}`));
  }

  get counts(): TaskCounts {
    return this.#register.counts();
  }

  /** True if every task has ended. */
  get over(): boolean {
    return this.#allEndedMs !== null;
  }

  /** True if all tasks have ended and left the queue, and no node is suspended. */
  get settled(): boolean {
    return this.over && this.#register.archived && !this.#pauses.busy;
  }

  /** True while the bucket lacks the log of one of the user's tasks that has ended. A long one arrives just after the end. */
  get awaitsLog(): boolean {
    return this.over && this.ownSpecs.some(({ key }) => this.#own?.bucket.lacksLog(key));
  }

  /** Longest time to wait for the tasks after their submission. */
  get limitMs(): number {
    const { settings, noticeMs } = this.#options;
    // The user's tasks may use a whole notice to stop.
    const usualMs = 3 * this.#estimateMs + LIMIT_MS + (this.#own === null ? 0 : 2 * noticeMs);
    return settings.limitMs ?? Math.max(usualMs, settings.leastLimitMs ?? 0);
  }

  get #estimateMs(): number {
    const { count, perNode, lengthMs, chainMs } = this.#options.settings;
    return estimateMs(count, perNode * this.#spec.desired, lengthMs, chainMs);
  }

  /** True after the time limit. */
  get late(): boolean {
    return Date.now() - this.#submittedMs > this.limitMs;
  }

  /** Prints the progress every few seconds, if it has changed. */
  progress(): void {
    const nowMs = Date.now();
    if (nowMs - this.#reportedMs < PROGRESS_MS) return;
    const text = progressText(this.counts);
    if (text === this.#reported) return;
    this.#reportedMs = nowMs;
    this.#reported = text;
    this.#options.report(text);
  }

  /** @param skipsArchive true if the run ends before the nodes have moved the final leases into their journals */
  facts(events: readonly TimelineEvent[], pools: readonly PoolSettings[], skipsArchive: boolean): TaskFacts {
    const ids = new Map(this.#tasks.map(({ key }) => [key.slice(0, key.lastIndexOf('.')), key]));
    const toMs = this.#allEndedMs ?? Date.now();
    const own = this.#ownFacts(events);
    const leases = (own?.tasks ?? []).flatMap(({ key, lease }) => (lease === null ? [] : { task: key, lease }));
    return {
      ...(own === null ? {} : { own }),
      tasks: this.#tasks,
      writes: this.#register.writes,
      records: skipsArchive ? leases : this.#register.records(),
      openLeft: this.#register.openLeft,
      stuck: this.#register.stuck(),
      leasesLeft: this.#register.leasesLeft,
      executions: readExecutionLogs(this.#logFolder, (id) => ids.get(id) ?? id),
      pauses: this.#pauses.pauses,
      refusals: this.#register.refusals,
      submittedMs: this.#submittedMs,
      allEndedMs: this.#allEndedMs,
      limitMs: this.limitMs,
      leaseMs: tasksOf(this.#spec).leaseMs,
      cost: costOf(events, pools, this.#submittedMs, toMs, this.#spec.desired),
    };
  }

  #ownFacts(events: readonly TimelineEvent[]): OwnTaskFacts | null {
    if (this.#own === null) return null;
    const { specs, bucket } = this.#own;
    const logged = readAgentEvents(this.#options.cloud);
    return {
      tasks: specs.map((spec) =>
        withUsedFolder({ ...spec, ...bucket.stored(spec.key), events: logged.get(spec.key) ?? [] }),
      ),
      noticeMs: this.#options.noticeMs,
      limitsUploads: this.#options.limitsUploads,
      notices: usableNotices(events),
    };
  }

  /** Objects in the bucket that are not valid. */
  get problems(): readonly string[] {
    return this.#register.problems;
  }

  stop(): void {
    this.#pauses.stop();
  }

  #ended(): boolean {
    const { done, ended, running } = this.counts;
    // Nobody retries a failed task in a rehearsal, so those that wait for it never start.
    const stuck = ended > 0 && running === 0 ? this.#register.stuck().size : 0;
    return done + ended + stuck >= this.#tasks.length;
  }
}

/**
 * Computes the cost of instances per second, from `running` until termination starts, like EC2. It ignores the minimum charge
 * of 60 s and the free first hour of interrupted nodes, because a rehearsal's seconds represent longer times.
 *
 * @param desired number of on-demand nodes for the comparison. With 0, the same instances are compared.
 */
export function costOf(
  events: readonly TimelineEvent[],
  pools: readonly PoolSettings[],
  fromMs: number,
  toMs: number,
  desired: number,
): TaskCost {
  let usd = 0;
  let sameOnDemandUsd = 0;
  let ms = 0;
  for (const story of stories({ events }).values()) {
    const { node } = story;
    const startMs = firstOf(story, 'running')?.atMs ?? Number.POSITIVE_INFINITY;
    const lived = Math.min(endOf(story) ?? toMs, toMs) - Math.max(startMs, fromMs);
    const pool = pools.find(({ instanceType, zone }) => instanceType === node.instanceType && zone === node.zone);
    if (lived <= 0 || pool === undefined) continue;
    ms += lived;
    sameOnDemandUsd += (lived / HOUR_MS) * pool.onDemandPrice;
    usd += (lived / HOUR_MS) * (node.capacityType === 'spot' ? pool.spotPrice : pool.onDemandPrice);
  }
  const cheapest = Math.min(...pools.map(({ onDemandPrice }) => onDemandPrice));
  const onDemandUsd = pools.length === 0 ? 0 : (Math.max(0, toMs - fromMs) / HOUR_MS) * desired * cheapest;
  return { usd, instanceSeconds: ms / 1_000, onDemandUsd: desired === 0 ? sameOnDemandUsd : onDemandUsd };
}
