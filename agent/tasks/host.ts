/**
 * Runs the task worker of core/tasks/worker on a node. The worker makes every decision, but does no I/O. This host
 * feeds it events and carries out its effects: requests to the queue in S3, messages to peers, and commands for
 * executions (execution.ts). Their outcomes go back to the worker as new events.
 */

import type { Store } from '@synkti/aws/store';
import type { NodeView } from '@synkti/core/cloud/calls';
import type { Address, WorkloadHealth } from '@synkti/core/gossip/member';
import { isLocalType } from '@synkti/core/hardware/instance-sizes';
import type { RunningTask } from '@synkti/core/node/port';
import { sourceOf } from '@synkti/core/tasks/queue/continuation/continuation';
import { taskKey } from '@synkti/core/tasks/queue/task';
import { parseNote, writeNote } from '@synkti/core/tasks/worker/drain/note';
import type { PeerMessage, WorkerEffect, WorkerEvent } from '@synkti/core/tasks/worker/port';
import type { WorkerSummary } from '@synkti/core/tasks/worker/summary';
import { messageOf } from '@synkti/core/text/error-message';
import type { Context } from '@synkti/core/time';
import { HOUR_MS, SECOND_MS } from '@synkti/core/units';
import { EventLoop } from '../base/event-loop.ts';
import type { Log } from '../base/log.ts';
import type { TransferProcesses } from '../transfer/processes.ts';
import { createMeters } from './bucket/bandwidth.ts';
import { createDownloader } from './bucket/download.ts';
import { createUploader } from './bucket/upload.ts';
import type { TaskController } from './controller.ts';
import { CarriedExecution } from './execution/carried-execution.ts';
import { Execution } from './execution/execution.ts';
import type { TaskNode } from './execution/execution-options.ts';
import { dataDir } from './inputs/data.ts';
import { createFolderCache } from './inputs/folder-cache.ts';
import { createTaskImages } from './inputs/images.ts';
import { Inspector } from './inspection/inspector.ts';
import { Preparations, type SharedExecutionOptions, withRetryAfterEarlyFill } from './prefetch.ts';
import type { ProgramExit } from './program/program.ts';

type Effect<Type extends WorkerEffect['type']> = Extract<WorkerEffect, { readonly type: Type }>;
/** An effect that is addressed to an existing execution. */
type ExecutionEffect = Extract<WorkerEffect, { readonly task: string }>;

type AnyExecution = Omit<Execution, 'taskId'>;

export interface TasksHostOptions extends TaskNode {
  readonly controller: TaskController;
  readonly nodeId: string;
  /** The child processes that transfer files. Without them, the agent's own process does that. */
  readonly jobs?: TransferProcesses | undefined;
  readonly clock: () => Context;
  readonly store: Pick<Store, 'call'>;
  /** Asks EC2 about an instance. Returns null if that fails. */
  readonly describeNode?: (instanceId: string, timeoutMs: number) => Promise<NodeView | null>;
  /** Asks EC2 for the cluster's nodes. Returns null if that fails. */
  readonly findNodes?: (timeoutMs: number) => Promise<readonly NodeView[] | null>;
  /** Sends a message to a peer, and returns its response, or null if there was none. */
  readonly sendRequest: (to: Address, message: string, timeoutMs: number) => Promise<string | null>;
  /** Responds to the peer message that arrived on a connection. */
  readonly sendResponse: (connection: number, message: string) => void;
  /** Returns true if one of the cluster's services needs the image. */
  readonly needsImage: (image: string) => boolean;
  /** Receives what the node should gossip about its tasks and its free resources. */
  readonly onPublish: (publish: Effect<'publish'> & { readonly tasks: readonly RunningTask[] }) => void;
  readonly onHealth: (health: WorkloadHealth) => void;
}

/** A safety limit on executions, including those that have ended but not been dropped. The worker needs far fewer. */
const MAX_EXECUTIONS = 1_000;
/** After the stop timeout, the worker gets this long for its last requests before the host closes without it. */
const STOP_GRACE_MS = 20 * SECOND_MS;
/** A node that cannot list the queue finds no tasks, so it is unhealthy after this many failures in a row. */
const MAX_LIST_FAILURES = 5;
/** The first of those failures is logged, and after that only one in this many. */
const LIST_FAILURE_LOG_INTERVAL = 20;

export class TasksHost {
  readonly counters = {
    checkpointBytes: 0,
    savesFailed: 0,
    /** Counts S3 requests by `<operation> <result>`. Both come from fixed sets, so the number of keys is bounded. */
    requests: {} as Record<string, number>,
  };
  readonly #options: TasksHostOptions;
  readonly #sharedExecutionOptions: SharedExecutionOptions;
  readonly #preparations: Preparations;
  readonly #loop = new EventLoop<WorkerEvent>(
    (event) => this.#handleEvent(event),
    () => this.#options.controller.nextDeadlineMs() - this.#options.clock().nowMs,
  );
  /** The executions by task key and fencing token, because a stale execution can coexist with its successor. */
  readonly #executions = new Map<string, AnyExecution>();
  readonly #inspector: Inspector | null;
  #savesInFlight = 0;
  /** This is true in a drain with a deadline. Other drains can wait for a task for hours. */
  #isInHurry = false;
  #stopTimer: NodeJS.Timeout | undefined;
  #closing: Promise<void> | null = null;
  #consecutiveListFailures = 0;
  /** The worker's own verdict on whether this node can run tasks. */
  #isWorkerHealthy = true;
  #reportedHealth: WorkloadHealth = 'starting';

  constructor(options: TasksHostOptions) {
    const { stateDir, engine, transfer, log } = options;
    this.#options = options;
    const nowMs = (): number => options.clock().nowMs;
    const meters = createMeters(nowMs, (bytesPerSecond) => this.push({ type: 'bandwidth', bytesPerSecond }));
    const images = createTaskImages({
      stateDir,
      engine,
      isNeeded: options.needsImage,
      onEvicted: (image) => log('info', 'image-evicted', { image }),
    });
    const cache = createFolderCache({
      root: options.rehearsal?.cache ?? dataDir(stateDir),
      onEvicted: (folder) => log('info', 'data-evicted', { folder }),
      freeUpOtherSpace: images.freeUpSpace,
    });
    // A node in AWS may fill its disk, but the user needs this one for other things too. A shared cache may be in use elsewhere.
    if (isLocalType(options.environment.SYNKTI_INSTANCE_TYPE) && options.rehearsal?.cache === undefined) {
      const onError = (error: unknown): void => log('warn', 'task-folders-not-deleted', { why: messageOf(error) });
      setInterval(() => cache.evictUnused().catch(onError), HOUR_MS).unref();
    }
    const uploader = createUploader(transfer, meters.uploads, options.jobs);
    const downloader = createDownloader(transfer, meters.downloads, options.jobs);
    const onEvent = (event: WorkerEvent): void => this.push(event);
    const shared = { ...options, uploader, downloader, images, cache, nowMs, onEvent };
    this.#sharedExecutionOptions = { ...shared, cache: withRetryAfterEarlyFill(cache) };
    this.#preparations = new Preparations(shared);
    const isNodeLeaving = (): boolean => this.#isInHurry;
    const isNodeBusy = (): boolean => this.#isInHurry || this.#savesInFlight > 0;
    this.#inspector = options.workload.inspection ? new Inspector({ ...options, isNodeLeaving, isNodeBusy }) : null;
  }

  /** The number of unfinished tasks, which a drain waits for as it would for a service's requests. */
  get inFlight(): number {
    return this.#closing === null ? this.#options.controller.countUnfinished() : 0;
  }

  get view(): WorkerSummary {
    return this.#options.controller.view();
  }

  /** Delivers an event to the worker. It is dropped if the host is closing or the event queue is full. */
  push(event: WorkerEvent): void {
    if (this.#closing !== null || this.#loop.isFull) return;
    if (event.type === 'stop') this.#startStopTimer(event.timeoutMs);
    this.#loop.push(event);
  }

  /** Passes a peer's message to the worker. Returns false if no response will follow. */
  handlePeerMessage(connection: number, text: string): boolean {
    const decoded = this.#closing === null ? decodeMessage(text, this.#options.log) : null;
    if (decoded === null) return false;
    this.push({ type: 'asked', connection, from: decoded.from, note: decoded.message });
    return true;
  }

  /** Kills all programs immediately. The worker receives no further events. */
  close(): Promise<void> {
    this.#closing ??= this.#shutDown();
    return this.#closing;
  }

  async #shutDown(): Promise<void> {
    this.#loop.stop();
    this.#inspector?.close();
    clearTimeout(this.#stopTimer);
    const drops = [...this.#executions.values()].map((execution) => execution.drop());
    await Promise.all([...drops, this.#preparations.close()]);
    this.#options.jobs?.close();
    this.#reportHealth('stopped');
  }

  /** Closes the host if the worker does not finish in time, because the node waits for the health `stopped`. */
  #startStopTimer(timeoutMs: number): void {
    clearTimeout(this.#stopTimer);
    this.#stopTimer = setTimeout(() => {
      this.#options.log('warn', 'tasks-stop-timeout', { tasks: this.#options.controller.countUnfinished() });
      void this.close();
    }, timeoutMs + STOP_GRACE_MS);
  }

  #handleEvent(event: WorkerEvent): void {
    const { controller, clock, log } = this.#options;
    if (event.type === 'leaving') for (const execution of this.#executions.values()) execution.onNodeDraining();
    if (event.type === 'leaving') this.#isInHurry ||= event.deadlineMs !== null;
    for (const effect of controller.step(event, clock())) {
      try {
        this.#runEffect(effect);
      } catch (error) {
        log('error', 'task-effect-failed', { effect: effect.type, why: messageOf(error) });
      }
    }
  }

  #runEffect(effect: WorkerEffect): void {
    const { controller, log } = this.#options;
    switch (effect.type) {
      case 'store':
        void this.#callStore(effect);
        return;
      case 'describe-node':
        void this.#describeNode(effect);
        return;
      case 'find-nodes':
        void this.#findNodes(effect);
        return;
      case 'ask':
        void this.#askPeer(effect);
        return;
      case 'answer':
        this.#options.sendResponse(effect.connection, encodeMessage(this.#options.nodeId, effect.note));
        return;
      case 'run-task':
        this.#startExecution(effect);
        return;
      case 'prepare-inputs':
      case 'release-inputs':
        this.#preparations.carryOut(effect);
        return;
      case 'publish': {
        const tasks = controller
          .view()
          .tasks.map(({ task, memoryMiB, gpuMemoryMiB }) => ({ task, memoryMiB, gpuMemoryMiB }));
        this.#options.onPublish({ ...effect, tasks });
        return;
      }
      case 'health':
        this.#isWorkerHealthy = effect.health === 'healthy';
        this.#evaluateHealth();
        return;
      case 'log':
        log(effect.level, effect.code, effect.fields);
        return;
      case 'stopped':
        void this.close();
        return;
      default:
        this.#forwardToExecution(effect);
    }
  }

  #startExecution({ spec, fencingToken, restore, devices = [] }: Effect<'run-task'>): void {
    const name = executionName(taskKey(spec), fencingToken);
    if (this.#executions.has(name)) return;
    if (this.#executions.size >= MAX_EXECUTIONS) throw new Error(`more than ${MAX_EXECUTIONS} tasks on this node`);
    const options = { ...this.#sharedExecutionOptions, spec, fencingToken, restore, devices };
    const { continues } = spec;
    const source = sourceOf(spec);
    const isCarried = continues?.carried !== undefined && source !== null;
    const execution = isCarried
      ? new CarriedExecution(options, continues, source)
      : new Execution({ ...options, subject: this.#inspector?.addExecution(taskKey(spec), fencingToken) });
    this.#executions.set(name, execution);
  }

  #forwardToExecution(effect: ExecutionEffect): void {
    const name = executionName(effect.task, effect.fencingToken);
    const execution = this.#executions.get(name);
    if (execution === undefined) {
      this.#reportMissingExecution(effect);
      return;
    }
    switch (effect.type) {
      case 'notify-task':
        void execution.notify(effect.deadlineMs);
        return;
      case 'stop-task':
        execution.stop(effect.timeoutMs, effect.suspends);
        return;
      case 'save-task':
        void this.#saveCheckpoint(execution, effect);
        return;
      case 'prune':
        void execution.prune(effect.keep);
        return;
      case 'save-output':
        execution.saveOutput(effect.prefix);
        return;
      case 'keep-files':
        execution.keepFiles(effect);
        return;
      case 'note-task':
        execution.addToLog(effect.text);
        return;
      case 'add-note':
        execution.addNote(effect.text);
        return;
      case 'save-task-log':
        execution.saveLog(effect.key);
        return;
      case 'drop-task':
        void execution.drop().then(() => this.#executions.delete(name));
        return;
    }
  }

  /** Reports an outcome for an effect whose execution does not exist, because the worker waits for one. */
  #reportMissingExecution({ type, task, fencingToken }: ExecutionEffect): void {
    const reason = 'the task does not run on this node';
    if (type === 'save-task') {
      this.push({ type: 'save-failed', task, fencingToken, why: reason, isBlocked: true });
    } else if (type === 'save-output') {
      this.push({ type: 'output-failed', task, fencingToken, why: reason, isNodeProblem: true });
    } else if (type === 'keep-files') {
      this.push({ type: 'files-kept', task, fencingToken });
    } else if (type === 'stop-task') {
      const exit: ProgramExit = { exitCode: null, signal: null, problem: reason };
      this.push({ type: 'task-ended', task, fencingToken, ...exit, tail: '', longLog: false });
    }
  }

  async #saveCheckpoint(
    execution: AnyExecution,
    { task, fencingToken, seq, byMs }: Effect<'save-task'>,
  ): Promise<void> {
    const startMs = performance.now();
    this.#savesInFlight++;
    const saved = await execution.save(seq, byMs).finally(() => this.#savesInFlight--);
    const tookMs = Math.round(performance.now() - startMs);
    if (saved.ok) {
      this.counters.checkpointBytes += saved.value.sentBytes;
      this.push({ type: 'saved', task, fencingToken, ...saved.value });
    } else if (saved.isNeedless) {
      this.push({ type: 'save-needless', task, fencingToken });
    } else {
      this.counters.savesFailed += 1;
      const { error: why, remedy, isLate = false, isBlocked = false, isRestless = false } = saved;
      this.#options.log('warn', 'checkpoint-not-saved', { task, fencingToken, seq, why, isLate, isRestless, tookMs });
      this.push({ type: 'save-failed', task, fencingToken, why, remedy, isLate, isBlocked, isRestless });
    }
  }

  async #callStore({ id, call, timeoutMs }: Effect<'store'>): Promise<void> {
    const { store, log } = this.#options;
    const { requests } = this.counters;
    const outcome = await store.call(call, timeoutMs);
    const result = outcome.ok ? 'ok' : outcome.error.kind;
    const counter = `${call.op} ${result}`;
    requests[counter] = (requests[counter] ?? 0) + 1;
    if (!outcome.ok) {
      const { code, message } = outcome.error;
      log('debug', 'store-failed', { op: call.op, kind: result, error: code, message });
    }
    if (call.op === 'list') this.#onQueueListed(outcome.ok ? null : `${outcome.error.code}: ${outcome.error.message}`);
    this.push({ type: 'stored', id, outcome });
  }

  /**
   * Counts the failed listings of the queue in a row, and updates the health.
   * @param error null if the listing succeeded
   */
  #onQueueListed(error: string | null): void {
    const failures = error === null ? 0 : this.#consecutiveListFailures + 1;
    this.#consecutiveListFailures = failures;
    if (error !== null && (failures === 1 || failures % LIST_FAILURE_LOG_INTERVAL === 0)) {
      this.#options.log('warn', 'queue-not-read', { why: error, failures });
    }
    this.#evaluateHealth();
  }

  /** The workload becomes healthy with its first successful listing. A few failures leave its health unchanged. */
  #evaluateHealth(): void {
    if (this.#consecutiveListFailures >= MAX_LIST_FAILURES || !this.#isWorkerHealthy) this.#reportHealth('unhealthy');
    else if (this.#consecutiveListFailures === 0) this.#reportHealth('healthy');
  }

  #reportHealth(health: WorkloadHealth): void {
    if (health === this.#reportedHealth || this.#reportedHealth === 'stopped') return;
    this.#reportedHealth = health;
    this.#options.onHealth(health);
  }

  async #describeNode({ instanceId, timeoutMs }: Effect<'describe-node'>): Promise<void> {
    const node = (await this.#options.describeNode?.(instanceId, timeoutMs)) ?? null;
    this.push({ type: 'node-described', instanceId, node });
  }

  async #findNodes({ timeoutMs }: Effect<'find-nodes'>): Promise<void> {
    const nodes = await this.#options.findNodes?.(timeoutMs);
    if (nodes != null) this.push({ type: 'nodes-found', nodes });
  }

  async #askPeer({ id, to, note, timeoutMs }: Effect<'ask'>): Promise<void> {
    const { nodeId, sendRequest } = this.#options;
    const text = await sendRequest(to, encodeMessage(nodeId, note), timeoutMs).catch(() => null);
    const response = text === null ? null : decodeMessage(text, this.#options.log);
    this.push({ type: 'answered', id, note: response?.message ?? null });
  }
}

const executionName = (task: string, fencingToken: number): string => `${task}.${fencingToken}`;

/** Returns the envelope in which a worker's message travels to a peer. It adds the ID of the sender. */
export const encodeMessage = (from: string, message: PeerMessage): string =>
  JSON.stringify({ from, note: writeNote(message) });

/** Parses a peer's message and the ID of its sender. Returns null if the text is not a valid message. */
function decodeMessage(
  text: string,
  log: Log['write'],
): { readonly from: string; readonly message: PeerMessage } | null {
  try {
    const { from, note } = JSON.parse(text) as { from?: unknown; note?: unknown };
    if (typeof from !== 'string' || !/^[a-z0-9-]{1,64}$/.test(from) || typeof note !== 'string') return null;
    const parsed = parseNote(note);
    if (parsed.ok) return { from, message: parsed.value };
    log('debug', 'note-rejected', { from, why: parsed.error });
    return null;
  } catch {
    return null;
  }
}
