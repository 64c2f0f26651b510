import type { CacheUse } from '@synkti/core/engine/cache';
import { answersText, type Detour, RecentWindow } from '@synkti/core/relay/recent';
import type { AnswerResult, ContinuationCause } from '@synkti/core/relay/session';
import type { MonoMs } from '@synkti/core/time';
import { SECOND_MS } from '@synkti/core/units';
import { renderMetrics, sample } from '../base/metrics.ts';

/** A silence is counted once for each of these durations that it exceeds. */
const SILENCE_THRESHOLDS_S = [1, 3, 10, 30];

/** The relay's statistics. It keeps running totals for Prometheus, and a 15-minute window for the node's agent. */
export class RelayCounters {
  readonly #answers: Record<AnswerResult, number> = { complete: 0, interrupted: 0, rejected: 0, canceled: 0 };
  readonly #continuations: Record<ContinuationCause, number> = { broken: 0, silent: 0 };
  readonly #silences: Record<string, number> = Object.fromEntries(
    SILENCE_THRESHOLDS_S.map((seconds) => [`${seconds}s`, 0]),
  );
  readonly #recent = new RecentWindow();
  #refusedContinuations = 0;

  recordAnswer(result: AnswerResult, nowMs: MonoMs): void {
    this.#answers[result]++;
    this.#recent.add({ answers: 1, interrupted: result === 'interrupted' ? 1 : 0 }, nowMs);
  }

  recordContinuation(cause: ContinuationCause, nowMs: MonoMs): void {
    this.#continuations[cause]++;
    this.#recent.add({ continued: 1 }, nowMs);
  }

  /** Records an interrupted answer that no other engine could continue. */
  recordRefusedContinuation(nowMs: MonoMs): void {
    this.#refusedContinuations++;
    this.#recent.add({ refused: 1 }, nowMs);
  }

  /** Records a gap between two pieces of text in an answer. */
  recordSilence(silenceMs: number, nowMs: MonoMs): void {
    this.#recent.add({ silenceMs }, nowMs);
    for (const seconds of SILENCE_THRESHOLDS_S) {
      const label = `${seconds}s`;
      if (silenceMs > seconds * SECOND_MS) this.#silences[label] = (this.#silences[label] ?? 0) + 1;
    }
  }

  recordCacheUse(use: CacheUse, nowMs: MonoMs): void {
    this.#recent.add(use, nowMs);
  }

  /** Returns the figures of the last 15 minutes as text, or null if there is nothing to report. */
  recentSummary(nowMs: MonoMs, detour: Detour | null): string | null {
    return answersText(this.#recent.sum(nowMs), detour);
  }

  /** @param directNodes is undefined without affinity */
  renderMetrics(openAnswers: number, directNodes: number | undefined): string {
    const directHelp = 'Number of nodes that the relay calls without the load balancer';
    const continuationsHelp = 'Number of times that another engine continued an answer, by cause';
    const refusedHelp = 'Number of interrupted answers that no other engine could continue';
    const silencesHelp = 'Number of times without text inside an answer, by the exceeded duration';
    return renderMetrics([
      sample('relay_open_answers', 'Number of answers in progress', openAnswers),
      sample('relay_answers_total', 'Number of answers, by result', this.#answers, 'result'),
      sample('relay_continuations_total', continuationsHelp, this.#continuations, 'cause'),
      sample('relay_refused_continuations_total', refusedHelp, this.#refusedContinuations),
      sample('relay_silences_total', silencesHelp, this.#silences, 'longer_than'),
      ...(directNodes === undefined ? [] : [sample('relay_direct_nodes', directHelp, directNodes)]),
    ]);
  }
}
