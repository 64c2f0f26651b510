/** The state of one run of the end-to-end test, and what all of its steps need: commands, waits, and a record of their checks. */
import { classify } from '@synkti/aws/errors';
import { pause } from '@synkti/aws/pause';
import { openCluster, type Session } from '@synkti/client';
import { findStack } from '@synkti/client/stacks';
import type { ClusterView } from '@synkti/client/view';
import { findLock } from '@synkti/core/slots/account-locks';
import { refusalSummary } from '@synkti/core/slots/refusal';
import { showSpan } from '@synkti/core/text/format';
import { isObject, type JsonObject, jsonIn } from '@synkti/core/text/json';
import { MINUTE_MS } from '@synkti/core/units';
import { withWaitingTasks } from '@synkti/jobs/reports';
import { type Part, stackOf } from './names.ts';
import type { TestPlan } from './plan.ts';
import type { Step } from './steps.ts';

export interface Ended {
  readonly code: number | null;
  readonly stdout: string;
  /** Both streams, in the order of their arrival. */
  readonly output: string;
}

export interface CommandOptions {
  readonly signal: AbortSignal;
  readonly cwd?: string;
  readonly onOutput?: (output: string) => void;
}

/** The programs that the test runs. They reject only if they cannot start, and the signal stops them. */
export interface Programs {
  /** This temporary folder is the default working directory. */
  readonly folder: string;
  /** Each command so far, with its output. */
  readonly transcript: readonly string[];
  /** These files replace `synkti up` on the Free plan. It is null in other accounts. */
  readonly freePlanApp: Readonly<Record<string, string>> | null;
  synkti(words: readonly string[], options: CommandOptions): Promise<Ended>;
  /** Runs the CDK's command line, on the app with these files unless they are null. */
  cdk(
    files: Readonly<Record<string, string>> | null,
    words: readonly string[],
    options: CommandOptions,
  ): Promise<Ended>;
}

export interface CheckResult {
  readonly step: Step | 'timer' | 'deletion' | 'permissions';
  readonly text: string;
  readonly verdict: 'passed' | 'failed' | 'skipped';
  readonly detail: string;
}

export interface Measurement {
  readonly what: string;
  readonly seconds: number;
  /** What docs/performance.md expects, or null if it has no figure. */
  readonly estimate: string | null;
}

export interface RunOptions {
  readonly session: Session;
  readonly plan: TestPlan;
  readonly programs: Programs;
  readonly signal: AbortSignal;
  readonly patience: number;
  readonly onStart: (text: string) => void;
  readonly onResult: (result: CheckResult) => void;
}

/** A wait is not over, for this reason. */
export class NotYet {
  readonly reason: string;

  constructor(reason: string) {
    this.reason = reason;
  }
}

const POLL_MS = 3_000;
export const NEVER = new AbortController().signal;

/** Waits with time limits. */
export class Waiter {
  readonly session: Session;
  readonly patience: number;
  readonly signal: AbortSignal;

  /**
   * @param patience the factor for all time limits. It is below 1 for an emulator.
   * @param signal ends the checks, but not the collection of evidence or the deletion
   */
  constructor(session: Session, patience: number, signal: AbortSignal) {
    this.session = session;
    this.patience = patience;
    this.signal = signal;
  }

  /** Returns a signal that ends with the test, or after the time limit. */
  limit(minutes: number, signal = this.signal): AbortSignal {
    // Node.js can garbage-collect an `AbortSignal.timeout` inside `AbortSignal.any`.
    const timeout = new AbortController();
    setTimeout(() => timeout.abort(), minutes * MINUTE_MS * this.patience).unref();
    return AbortSignal.any([signal, timeout.signal]);
  }

  /** Reads until there is a result. A call that has failed for a passing reason is repeated. @throws Error after the limit */
  async until<T>(minutes: number, read: () => Promise<T | NotYet>, signal = this.signal): Promise<T> {
    const [limit, startMs] = [this.limit(minutes, signal), Date.now()];
    for (;;) {
      const result = await read().catch((error: unknown) => {
        if (error instanceof Failure || classify(error).kind === 'configuration') throw error;
        return new NotYet(this.session.explain(error).message);
      });
      if (!(result instanceof NotYet)) return result;
      if (limit.aborted) throw new Failure(`After ${showSpan(Date.now() - startMs)}: ${result.reason}`);
      await pause(POLL_MS, limit);
    }
  }
}

export class TestRun extends Waiter {
  readonly checks: CheckResult[] = [];
  readonly times: Measurement[] = [];
  /** The files of the archive. */
  readonly files: Record<string, unknown> = {};
  readonly plan: TestPlan;
  readonly programs: Programs;
  /** This is the ARN of the role for FIS. The timer's stack sets it. */
  fisRole = '';
  /** This becomes false if AWS refuses to create a load balancer. */
  hasBalancer = true;

  /** When each cluster had all of its permissions: from the end of its deployment until its deletion began. */
  readonly lifetimes: Partial<Record<Part, { readonly fromMs: number; untilMs: number }>> = {};

  readonly options: RunOptions;
  readonly #stop: AbortController;
  /** Why EC2 refuses all launches in this account. It is null until a cluster has shown that. */
  #lock: string | null = null;

  constructor(options: RunOptions) {
    const stop = new AbortController();
    super(options.session, options.patience, AbortSignal.any([options.signal, stop.signal]));
    this.#stop = stop;
    this.options = options;
    this.plan = options.plan;
    this.programs = options.programs;
  }

  /**
   * Runs one check and records its verdict. Returns true if it has passed.
   * @param work returns what it has seen, or throws
   * @param obstacle the reason to skip the check
   */
  async check(
    step: CheckResult['step'],
    text: string,
    work: () => Promise<string>,
    obstacle?: string | false,
  ): Promise<boolean> {
    const [{ onStart, onResult }, { signal }] = [this.options, this];
    const isLast = step === 'deletion' || step === 'permissions';
    const isStopped = (): boolean => signal.aborted && !isLast;
    if (!obstacle && !isLast && step !== 'timer') await this.#stopWithoutTimer();
    let result: Pick<CheckResult, 'verdict' | 'detail'>;
    if (obstacle || isStopped()) result = { verdict: 'skipped', detail: obstacle || String(signal.reason) };
    else {
      onStart(text);
      result = await work().then(
        (detail) => ({ verdict: 'passed', detail }),
        (error: unknown) =>
          isStopped()
            ? { verdict: 'skipped', detail: String(signal.reason) }
            : { verdict: 'failed', detail: this.session.explain(error).message },
      );
    }
    this.checks.push({ step, text, ...result });
    onResult({ step, text, ...result });
    // Each further cluster would only wait for its nodes.
    if (this.#lock !== null) this.#stop.abort(this.#lock);
    return result.verdict === 'passed';
  }

  /** `--clean-up` can remove the timer of a live run. Nothing would then end the nodes if this command died. */
  async #stopWithoutTimer(): Promise<void> {
    if (this.signal.aborted) return;
    const name = stackOf(this.plan.run, 'timer');
    const stack = await findStack(await this.session.client('cloudformation'), name).catch(() => undefined);
    if (stack === undefined || stack?.StackStatus?.startsWith('DELETE_') === false) return;
    await this.check('timer', 'The timer stays until the end', () =>
      Promise.reject(new Failure(`Someone has deleted ${name}.`)),
    );
    this.#stop.abort('the timer is gone');
  }

  measure(what: string, ms: number, estimate: string | null): void {
    if (Number.isFinite(ms)) this.times.push({ what, seconds: Math.round(ms / 1_000), estimate });
  }

  /** @throws Failure if the cluster has no node because of an account lock */
  async view(cluster: string): Promise<ClusterView> {
    const opened = await openCluster({ cluster }, this.session);
    const view = await withWaitingTasks(this.session, await opened.readView({ reports: [], prices: [] }));
    // A quota can have room again for the next cluster.
    const locked = [...(view.refusals?.values() ?? [])].find(
      ({ refusal, hasLaunched }) => !hasLaunched && refusal.kind !== 'quota' && findLock(refusal) !== undefined,
    );
    if (locked === undefined || view.nodes.length > 0) return view;
    this.#lock = `EC2 refuses launches. ${refusalSummary(locked.refusal)}`;
    throw new Failure(this.#lock);
  }

  /** Runs a command of Synkti with `--json`, and returns what it has printed. @throws Failure */
  async json(minutes: number, ...words: readonly string[]): Promise<JsonObject> {
    const ended = await this.programs.synkti([...words, '--json'], { signal: this.limit(minutes) });
    const printed = jsonIn(ended.stdout);
    if (isObject(printed)) return printed;
    throw failureOf(`synkti ${words[0]}`, ended);
  }
}

/** A check has seen that a promise does not hold. */
export class Failure extends Error {}

export function expect(holds: boolean, otherwise: string): asserts holds {
  if (!holds) throw new Failure(otherwise);
}

/** The archive has the whole output. */
export function failureOf(command: string, { code, output }: Ended): Failure {
  const how = code === null || code === 130 ? 'did not end in time' : `exited with ${code}`;
  return new Failure(
    `${command} ${how}: ${output.trim().split('\n').slice(-6).join(' ').replace(/\s+/g, ' ').slice(-900)}`,
  );
}

export const issuesText = ({ issues }: ClusterView): string => issues.map(({ text }) => text).join(' ');
