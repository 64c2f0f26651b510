/** Measures the steps between the claim of a task and the start of its program, for `synkti tasks show`, and reports slow ones. */
import type { NodeBoot, StartTimes } from '@synkti/core/tasks/queue/reports/start-times';
import { PROGRESS_MS, type ProgressOptions, reportProgress } from '../output/upload-progress.ts';
import type { ExecutionOptions } from './execution-options.ts';

type StartStep = 'dataMs' | 'packagesMs' | 'imageMs' | 'restoreMs';

/** The installation of packages has a log of its own. */
const STEP_TEXTS: { readonly [step in StartStep]?: string } = {
  dataMs: 'downloads its data',
  imageMs: 'pulls its image',
  restoreMs: 'restores its checkpoint',
};

export class StartTimer {
  readonly #nowMs: () => number;
  readonly #claimedMs: number;
  readonly #boot: NodeBoot | undefined;
  readonly #steps: { [step in StartStep]?: number } = {};
  readonly #progress: ProgressOptions;
  /** The texts of the steps that are slow and still running. */
  readonly #slow = new Set<string>();
  /** Keeps the reports in their order. */
  #reported = Promise.resolve();

  constructor(options: Pick<ExecutionOptions, 'nowMs' | 'boot' | 'spec'> & ProgressOptions) {
    const { nowMs, boot, spec } = options;
    this.#progress = options;
    this.#nowMs = nowMs;
    this.#claimedMs = nowMs();
    // A task cannot have waited for a node that was ready before it.
    this.#boot = boot !== undefined && boot.readyMs > spec.submittedMs ? boot : undefined;
  }

  /** Records how long an operation takes from now on, unless the task lacks that step. */
  async measure<T>(step: StartStep, isNeeded: boolean, operation: Promise<T>): Promise<T> {
    const startMs = this.#nowMs();
    const text = isNeeded ? STEP_TEXTS[step] : undefined;
    const result = await (text === undefined ? operation : this.#reportIfSlow(text, operation));
    if (isNeeded) this.#steps[step] = Math.round(this.#nowMs() - startMs);
    return result;
  }

  async #reportIfSlow<T>(text: string, operation: Promise<T>): Promise<T> {
    const report = (): void => {
      const all = [...this.#slow].join(' and ');
      this.#reported = this.#reported.then(() => reportProgress(this.#progress, all));
    };
    const timer = setTimeout(() => {
      this.#slow.add(text);
      report();
    }, PROGRESS_MS);
    try {
      return await operation;
    } finally {
      clearTimeout(timer);
      if (this.#slow.delete(text)) report();
    }
  }

  /** Returns the times for a program that starts now. */
  finish(): StartTimes {
    return {
      totalMs: Math.round(this.#nowMs() - this.#claimedMs),
      ...this.#steps,
      ...(this.#boot && { boot: this.#boot }),
    };
  }
}
