/**
 * Polls a cluster with few calls. Each poll reads the spec, the nodes, and the target groups. Tasks, traffic, prices,
 * and the list of incident reports are read less often, and each report only once. If AWS rejects the session, the
 * poller opens a new one, so that it finds new credentials.
 */
import { classify } from '@synkti/aws/errors';
import { hasExpiredCredentials } from '@synkti/aws/failure';
import { inParallel } from '@synkti/aws/parallel';
import { type ClusterAccess, openCluster, openSession, type Session } from '@synkti/client';
import { newestOf, parseReport, type Report, readText } from '@synkti/client/incidents';
import { type Answers, type ClusterView, REPORTS, type ReportHead } from '@synkti/client/view';
import type { Spec } from '@synkti/core/spec/spec';
import { UserError } from '@synkti/core/text/user-error';
import { DAY_MS } from '@synkti/core/units';
import { MAX_INCIDENTS } from '../picture.ts';
import type { TaskParts } from '../tasks/board.ts';
import { ClusterTasks } from './cluster-tasks.ts';
import { type Traffic, TrafficPoller } from './traffic.ts';

interface PollResult {
  readonly view: ClusterView;
  /** The newest reports of the last day, by instance ID. */
  readonly reports: ReadonlyMap<string, Report>;
  readonly tasks: TaskParts;
  readonly traffic: Traffic | null;
  readonly throttled: boolean;
}

/** A poll failed. The message is a sentence for the user. */
export class PollFailed extends Error {
  readonly throttled: boolean;
  constructor(cause: Error, throttled: boolean) {
    super(cause.message, { cause });
    this.throttled = throttled;
  }
}

const PRICES_MS = 300_000;
const REPORTS_MS = 60_000;

interface Kept<T> {
  readonly value: T;
  readonly atMs: number;
}

export class ClusterPoller {
  readonly tasks: ClusterTasks;
  readonly #flags: ClusterAccess;
  #cluster: string | null = null;
  #session: Session | null = null;
  #prices: Kept<Answers['prices']> | null = null;
  #heads: Kept<Answers['reports']> | null = null;
  readonly #traffic = new TrafficPoller();
  readonly #reports = new Map<string, Report | null>();

  constructor(flags: ClusterAccess, everyMs = Number.POSITIVE_INFINITY) {
    this.#flags = flags;
    this.tasks = new ClusterTasks(everyMs);
  }

  /** Null: no session is open. */
  get session(): Session | null {
    return this.#session;
  }

  /**
   * @param awaited a new report is expected, so list the reports again
   * @throws PollFailed. The first call throws the original error, as other commands do
   */
  async look(awaited = false): Promise<PollResult> {
    const first = this.#cluster === null;
    try {
      // Calls to a local cluster that has ended would be retried for a long time.
      if (this.#session?.local?.isOpen() === false) this.close();
      // The user's command may start the local cluster, but a page must not undo `synkti down`.
      this.#session ??= await openSession(this.#flags, process.env, { starts: first });
      return await this.#read(this.#session, awaited);
    } catch (error) {
      const explained = withCommand(
        this.#session === null ? asError(error) : this.#session.explain(error),
        this.#flags,
      );
      this.close();
      if (first) throw explained;
      throw new PollFailed(explained, isThrottle(error));
    }
  }

  close(): void {
    this.#session?.close();
    this.#session = null;
  }

  async #read(session: Session, awaited: boolean): Promise<PollResult> {
    const flags = this.#cluster === null ? this.#flags : { ...this.#flags, cluster: this.#cluster };
    const cluster = await openCluster(flags, session);
    const { spec } = cluster;
    this.#cluster = cluster.name;
    const nowMs = Date.now();
    const fresh = <T>(kept: Kept<T> | null, ms: number): T | null =>
      kept !== null && nowMs - kept.atMs < ms ? kept.value : null;
    const prices = fresh(this.#prices, PRICES_MS);
    const heads = awaited ? null : fresh(this.#heads, REPORTS_MS);
    let throttled = false;
    const failed = (error: unknown): void => {
      throttled ||= isThrottle(error);
    };
    const [read, unseenTasks, traffic] = await Promise.all([
      cluster.readView({ prices, reports: heads, failed }),
      this.tasks.poll(session, spec, nowMs, failed),
      this.#traffic.poll(session, spec, nowMs),
    ]);
    if (prices === null && read.prices.length > 0) this.#prices = { value: read.prices, atMs: nowMs };
    const listed = heads === null && !read.unseen.some(({ what }) => what === REPORTS);
    if (listed) this.#heads = { value: read.reports, atMs: nowMs };
    const newest = newestOf((this.#heads?.value ?? []).filter(({ writtenMs }) => nowMs - writtenMs < DAY_MS));
    // Only a report tells that it is of a scale-in, so each poll looks further back for the incidents behind those.
    const scaleIns = [...this.#reports.values()].filter((report) => report?.cause === 'scale-in').length;
    const reports = await this.#readReports(session, spec, newest.slice(0, MAX_INCIDENTS + scaleIns));
    const unseen = [...read.unseen, ...[unseenTasks, traffic.unseen].filter((one) => one !== null)];
    return {
      view: { ...read, unseen },
      reports,
      tasks: this.tasks.partsFor(read),
      traffic: traffic.traffic,
      throttled,
    };
  }

  /** Reads each report once. Unreadable reports are tried again on the next poll. */
  async #readReports(session: Session, spec: Spec, heads: readonly ReportHead[]): Promise<Map<string, Report>> {
    const wanted = new Set(heads.map(({ key }) => key));
    for (const key of this.#reports.keys()) if (!wanted.has(key)) this.#reports.delete(key);
    await inParallel(
      heads.filter(({ key }) => !this.#reports.has(key)),
      async ({ key }) => {
        const text = await readText(session, spec.bucket, key).catch(() => undefined);
        if (text !== undefined) this.#reports.set(key, text === null ? null : parseReport(text, spec.workloads));
      },
    );
    return new Map(
      [...this.#reports.values()].flatMap((one) => (one === null ? [] : [[one.instanceId, one] as const])),
    );
  }
}

/** Credentials in the environment of a running program cannot change, so the user must restart it. */
function withCommand(error: Error, { profile }: ClusterAccess): Error {
  const own = profile === undefined && (process.env.AWS_ACCESS_KEY_ID ?? '') !== '';
  if (!own || !(error instanceof UserError) || !hasExpiredCredentials(error.cause)) return error;
  return new UserError(`${error.message} Then start the command again.`, { cause: error });
}

const asError = (error: unknown): Error => (error instanceof Error ? error : new UserError(String(error)));

const isThrottle = (error: unknown): boolean => classify(error).kind === 'throttle';

const MAX_INTERVAL_MS = 300_000;

/** Returns the time until the next poll. It doubles each time AWS throttles a call. */
export const nextIntervalMs = (everyMs: number, lastMs: number, throttled: boolean): number =>
  throttled ? Math.min(Math.max(everyMs, MAX_INTERVAL_MS), lastMs * 2) : everyMs;
