/**
 * The `reconciler` function. It runs on a schedule, and also after each task submission if tasks can start the cluster
 * from zero. In this order, a run:
 *
 *     1. deletes a temporary cluster whose lease has expired (core/fallback/lease.ts)
 *     2. starts a cluster that has scaled to zero, if work is waiting (core/fallback/start.ts)
 *     3. repairs the cluster's slots (core/fallback/reconcile.ts), and writes the cluster's metrics
 *     4. releases the blocked tasks that no node has released (aws/tasks/gates.ts), and starts the cluster for them
 *     5. looks for missing container images (core/fallback/images.ts)
 *     6. publishes events, and renews the working folders of open tasks
 *     7. writes the metrics of the dashboard, if there is one (core/fallback/dashboard.ts)
 *     8. adds the tasks that have ended to their index (aws/tasks/index-update.ts)
 *
 * Whoever may submit tasks can write gates and journals, and enough of them use up the function's time or memory. So they
 * are read only after the repair.
 */

import { endingAt, runScript } from '@synkti/aws/fallback/run';
import { pause } from '@synkti/aws/pause';
import { PersistentS3Client } from '@synkti/aws/persistent-s3';
import { NODE_RETRIES } from '@synkti/aws/retry';
import { s3Options } from '@synkti/aws/s3';
import { sweepGates } from '@synkti/aws/tasks/gates';
import { updateIndex } from '@synkti/aws/tasks/index-update';
import { queueReader } from '@synkti/aws/tasks/reader';
import { type QueueStore, queueStore } from '@synkti/aws/tasks/store';
import type { ClusterEvent } from '@synkti/core/cloud/fallback-calls';
import type { ClusterSnapshot } from '@synkti/core/fallback/action';
import { imagesMissing } from '@synkti/core/fallback/cluster-events';
import { sampleDashboard } from '@synkti/core/fallback/dashboard';
import { watchDeployment } from '@synkti/core/fallback/deployment-watch';
import { type ReconciliationResult, readCost, reconcile } from '@synkti/core/fallback/functions';
import { findMissingImages } from '@synkti/core/fallback/images';
import { checkLease, type Lease } from '@synkti/core/fallback/lease';
import { assess, classifyError, ERROR_METRICS } from '@synkti/core/fallback/outcome';
import { publishEvents, publishTaskEvents } from '@synkti/core/fallback/publish';
import { startFromZero } from '@synkti/core/fallback/start';
import { renewWorkdirs } from '@synkti/core/fallback/workdirs';
import { cacheHitPercent } from '@synkti/core/relay/recent';
import { failure, type Result, success } from '@synkti/core/result';
import { loadPercent, measuredLoad } from '@synkti/core/scaling/measured';
import { lastChange } from '@synkti/core/scaling/text';
import { runsTasks, type Spec } from '@synkti/core/spec/spec';
import { messageOf } from '@synkti/core/text/error-message';
import { after, type MonoMs } from '@synkti/core/time';
import { SECOND_MS } from '@synkti/core/units';
import { logDeployment } from './deployment-events.ts';
import { callDeadline, type HandlerParts, type LambdaContext, lambdaHandler, readCluster } from './host.ts';
import { environmentCredentials } from './settings.ts';
import { countActionResults, type Telemetry } from './telemetry.ts';

/** How long to retry reading the cluster. */
const READ_RETRY_MS = 45 * SECOND_MS;
/** The time reserved for writing the log and the metrics. */
const LOG_RESERVE_MS = 5 * SECOND_MS;

interface ReconcilerParts extends HandlerParts {
  /** Opens the task queue in a bucket. Without it, the index of ended tasks stays as it is. */
  readonly openQueue?: (bucket: string) => QueueStore;
}

export const createReconcilerHandler =
  (parts: ReconcilerParts) =>
  async (event: unknown, context: LambdaContext): Promise<void> => {
    const { telemetry, clock, settings } = parts;
    const start = clock();
    if (settings.lease !== null && (await deleteStackIfExpired(parts, settings.lease))) return;
    if (isLeaseCheckOnly(event)) return;
    const cluster = await readCluster(parts, after(start.nowMs, READ_RETRY_MS));
    if (!cluster.ok) {
      if (cluster.error.kind === 'not-found') return telemetry.log('info', 'no-spec', {});
      throw new Error(`Cannot read the cluster: ${cluster.error.code}: ${cluster.error.message}`);
    }

    const untilMs = callDeadline(context, clock());
    const { snapshot, isStartFromZero } = await startIfNeeded(parts, cluster.value, isSubmission(event));
    const reconciliation = await repair(parts, snapshot, untilMs);
    const { spec } = snapshot;

    // The remaining calls are not essential. They must neither fail the function nor take the time that the log needs.
    const cutoffMs = callDeadline(context, clock(), LOG_RESERVE_MS);
    const partsWithCutoff = { ...parts, ...endingAt(parts, cutoffMs) };
    const spotUsdPerHour = await runScript(readCost(snapshot.nodes), partsWithCutoff);
    reportRun(telemetry, snapshot, reconciliation, spotUsdPerHour, isStartFromZero);
    // A submission looks after its own tasks.
    const hasNewTasks = !isSubmission(event) && (await releaseTasks(parts, spec, untilMs));
    const started = hasNewTasks ? await startForReleasedTasks(parts, snapshot, untilMs) : [];
    const missing = await runScript(findMissingImages(spec, reconciliation.release?.proven ?? null), partsWithCutoff);
    if (missing.length > 0) {
      telemetry.count({ MissingImages: missing.length });
      telemetry.log('error', 'images-missing', { workloads: missing });
    }
    const events = [...reconciliation.events, ...started, ...imagesMissing(missing, clock().wallMs)];
    const { release } = reconciliation;
    if (release !== undefined) {
      logDeployment(telemetry, await runScript(watchDeployment(snapshot, release, null), partsWithCutoff));
    }
    await runHousekeeping(partsWithCutoff, spec, events, cutoffMs);
    const sample = settings.hasDashboard && (await runScript(sampleDashboard(snapshot, release), partsWithCutoff));
    if (sample) {
      telemetry.count(sample.metrics);
      telemetry.log('info', 'versions', sample.versions);
    }
    await indexTasks(parts, spec, cutoffMs);

    // Throwing makes a configuration error show up in the function's error metric. The next run tries again.
    const { retryError } = assess(reconciliation.results);
    if (retryError?.kind === 'configuration') throw new Error(`${retryError.code}: ${retryError.message}`);
  };

/** Returns the cluster with its new size, and whether that has changed. */
async function startIfNeeded(parts: HandlerParts, cluster: ClusterSnapshot, hasNewTasks: boolean) {
  const { spec, resize, queueError } = await runScript(startFromZero(cluster.spec, hasNewTasks, cluster.nodes), parts);
  if (resize !== null) parts.telemetry.log('info', 'resized', { from: 0, ...resize });
  if (queueError !== undefined) parts.telemetry.log('error', 'sqs-queue-not-read', { ...queueError });
  // The agents get their time to drain after this run has removed all slots.
  const specChangedMs = spec.desired === 0 && cluster.spec.desired > 0 ? parts.clock().wallMs : cluster.specChangedMs;
  return { snapshot: { ...cluster, spec, specChangedMs }, isStartFromZero: resize !== null };
}

const repair = (parts: HandlerParts, snapshot: ClusterSnapshot, untilMs: MonoMs): Promise<ReconciliationResult> =>
  runScript(reconcile(snapshot, { untilMs, configRetryMs: 0, drainDocument: null, launchedBy: 'reconciler' }), parts);

/** Launches the first nodes of a cluster that had no slots until tasks were released. Returns the events to publish. */
async function startForReleasedTasks(
  parts: HandlerParts,
  cluster: ClusterSnapshot,
  untilMs: MonoMs,
): Promise<readonly ClusterEvent[]> {
  const { snapshot, isStartFromZero } = await startIfNeeded(parts, cluster, true);
  if (!isStartFromZero) return [];
  const { results, events } = await repair(parts, snapshot, untilMs);
  countActionResults(parts.telemetry, assess(results));
  parts.telemetry.log('info', 'started', { filled: results.filled, failures: results.failures });
  return events;
}

/** S3 sends this event after each task submission. All other events come from a schedule. */
const isSubmission = (event: unknown): boolean =>
  typeof event === 'object' && event !== null && 'source' in event && event.source === 'aws.s3';

/**
 * The lease has a schedule of its own, which also runs while the stack is being created or deleted. No node may be
 * launched at those times, so its events ask for the lease check only.
 */
const isLeaseCheckOnly = (event: unknown): boolean =>
  typeof event === 'object' && event !== null && 'only' in event && event.only === 'lease';

/** Checks the cluster's lease, and starts deleting the stack if it has expired. Returns whether it has expired. */
async function deleteStackIfExpired(parts: HandlerParts, lease: Lease): Promise<boolean> {
  const { telemetry } = parts;
  const check = await runScript(checkLease(lease), parts);
  const { error } = check;
  if (error !== null) telemetry.count({ [ERROR_METRICS[classifyError(error.kind)]]: 1 });
  if (check.state === 'alive') {
    if (error !== null) telemetry.log('warn', 'lease-unknown', { error });
    return false;
  }
  const { stackId, lengthMs } = lease;
  telemetry.log('warn', 'lease-ended', { stackId, lengthMs, ageMs: check.ageMs, error });
  if (error === null) telemetry.count({ LeaseExpired: 1 });
  else if (error.kind === 'configuration') throw new Error(`Cannot delete the stack: ${error.code}: ${error.message}`);
  return true;
}

/** Writes the metrics and the log line of a run. */
function reportRun(
  telemetry: Telemetry,
  { spec, nodes }: ClusterSnapshot,
  { actions, standsInFor, returnBlocked, counts, results }: ReconciliationResult,
  spotUsdPerHour: number | null,
  isStartFromZero: boolean,
): void {
  const terminated = actions.flatMap((action) =>
    action.type === 'end' ? [{ instanceId: action.instanceId, why: action.reason }] : [],
  );
  // A start from zero is always the reconciler's job, so it steps in for no agent.
  const hasSteppedIn = actions.some((action) => action.type !== 'fill' || !isStartFromZero);
  const { scaling } = spec;
  const { answers } = counts;
  telemetry.count({
    EmptySlots: counts.empty,
    ServingSlots: counts.serving,
    DesiredSlots: scaling === undefined ? null : counts.desired,
    LoadPercent: scaling === undefined ? null : loadPercent(measuredLoad(nodes), scaling.targets),
    OnDemandNodes: counts.onDemand,
    SurplusNodes: counts.surplus,
    ExcessNodes: counts.excess ?? null,
    PartitionedNodes: counts.partitioned,
    CrashLoops: counts.crashLoops || null,
    SharedFailures: counts.sharedFailures || null,
    StoppedUpdates: counts.stoppedUpdates || null,
    LaunchLoops: counts.launchLoops || null,
    NodeLaunchesDenied: counts.launchDenied || null,
    // Only clusters with answer relays have the next six metrics.
    RelayedAnswers: answers?.answers ?? null,
    InterruptedAnswers: answers?.interrupted ?? null,
    ContinuedAnswers: answers?.continued ?? null,
    RefusedContinuations: answers?.refused ?? null,
    AnswerSilence: answers?.silenceMs ?? null,
    CacheHitPercent: cacheHitPercent(answers),
    SpotCostPerHour: spotUsdPerHour,
    [hasSteppedIn ? 'FallbackActions' : 'FallbackNotNeeded']: 1,
    NodesTerminated: terminated.length || null,
    StandIns: standsInFor === null ? null : 1,
  });
  if (standsInFor !== null) telemetry.log('warn', 'stood-in', standsInFor);
  countActionResults(telemetry, assess(results));
  telemetry.log(actions.length > 0 ? 'warn' : 'info', 'reconciled', {
    ...counts,
    spotUsdPerHour,
    actions: actions.length,
    ended: terminated,
    filled: results.filled,
    sizeChange: lastChange(spec),
    failures: results.failures,
    ...(returnBlocked === null ? {} : { returnBlocked }),
  });
}

/** Publishes events and renews working folders. An error is only logged, because the next run tries again. */
async function runHousekeeping(
  parts: HandlerParts,
  spec: Spec,
  events: readonly ClusterEvent[],
  untilMs: MonoMs,
): Promise<void> {
  const { telemetry } = parts;
  let publishError = await runScript(publishEvents(events, spec), parts);
  const tally = { failedTasks: 0 };
  if (runsTasks(spec)) publishError ??= await runScript(publishTaskEvents(spec, untilMs, tally), parts);
  if (publishError !== null) telemetry.log('warn', 'events-unpublished', { error: publishError });
  if (!runsTasks(spec)) return;
  if (parts.settings.hasDashboard) telemetry.count({ FailedTasks: tally.failedTasks });
  // The scan stops early, so that it can still write its cursor before the cutoff.
  const renewalError = await runScript(renewWorkdirs(spec.bucket, after(untilMs, -LOG_RESERVE_MS)), parts);
  if (renewalError !== null) telemetry.log('warn', 'workdirs-not-renewed', { error: renewalError });
}

/** The launch of the first nodes and the index come afterwards. */
const RELEASE_MS = 25 * SECOND_MS;

/** Returns true if it may have added tasks to the queue. An error is only logged, because the next run continues. */
async function releaseTasks(
  { openQueue, clock, telemetry }: ReconcilerParts,
  spec: Spec,
  untilMs: MonoMs,
): Promise<boolean> {
  const workload = spec.workloads.find((one) => one.kind === 'tasks');
  const { nowMs, rng } = clock();
  const limitMs = Math.min(RELEASE_MS, untilMs - nowMs);
  if (openQueue === undefined || workload === undefined || limitMs <= 0) return false;
  const store = openQueue(spec.bucket);
  const options = { hasTime: () => clock().nowMs - nowMs < limitMs / 2, startAt: rng.next() };
  const result = await within(limitMs, sweepGates(store, queueReader(store, workload.leaseMs), options));
  if (!result.ok) telemetry.log('warn', 'tasks-not-released', { error: result.error });
  else if (result.value > 0) telemetry.log('warn', 'tasks-released', { objects: result.value });
  return !result.ok || result.value > 0;
}

async function within<T>(limitMs: number, work: Promise<T>): Promise<Result<T>> {
  const timeout = new AbortController();
  const result = await Promise.race([
    work.then(success, (error) => failure(messageOf(error))),
    pause(limitMs, timeout.signal).then(() => failure('The time of the function is over.')),
  ]);
  timeout.abort();
  return result;
}

/** The time reserved for writing the index, after the journals have been read. */
const INDEX_RESERVE_MS = 20 * SECOND_MS;

/** An error is only logged. Readers still find every task, and the next run continues. */
async function indexTasks(
  { openQueue, clock, telemetry }: ReconcilerParts,
  spec: Spec,
  untilMs: MonoMs,
): Promise<void> {
  const leftMs = (): number => untilMs - clock().nowMs;
  const hasTime = (): boolean => leftMs() > INDEX_RESERVE_MS;
  if (openQueue === undefined || !runsTasks(spec) || !hasTime()) return;
  const result = await within(leftMs(), updateIndex(openQueue(spec.bucket), { hasTime }));
  if (!result.ok) telemetry.log('warn', 'tasks-not-indexed', { error: result.error });
}

/** A request gives up within this time, so that one slow answer leaves time for the others. */
const S3_RETRIES = { ...NODE_RETRIES, giveUpMs: { read: 10 * SECOND_MS, write: 10 * SECOND_MS } };

export const handler = lambdaHandler('reconciler', (parts) => {
  const config = { region: parts.settings.region, credentials: async () => environmentCredentials(process.env) };
  const s3 = new PersistentS3Client(s3Options(config, 1), S3_RETRIES);
  return createReconcilerHandler({ ...parts, openQueue: (bucket) => queueStore(s3, bucket) });
});
