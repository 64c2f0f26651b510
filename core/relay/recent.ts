/**
 * What a relay did in the last 15 minutes. The relay may write nothing to AWS, so it reports these figures to the agent of its
 * node. The agent writes them into a tag of the instance, and the reconciler writes the metrics of all relay nodes.
 */
import type { MonoMs } from '../time.ts';
import { MINUTE_MS } from '../units.ts';

/**
 * The figures in the order of the tag. `refused`: interrupted answers that no other engine could continue. `silenceMs`:
 * the longest time without text inside an answer. Only a relay with affinity has the tokens, which all engines have
 * counted. So the sum over several relays is good only for their ratio.
 */
const FIELDS = ['answers', 'interrupted', 'continued', 'refused', 'silenceMs', 'promptTokens', 'cachedTokens'] as const;

/** Why a relay with affinity uses the load balancer: it has no recent list of the nodes, or cannot reach them. */
export type Detour = 'unlisted' | 'unreachable';

export type RecentAnswers = Readonly<Record<(typeof FIELDS)[number], number> & { detour?: Detour | undefined }>;

const figures = (read: (field: (typeof FIELDS)[number], position: number) => number): RecentAnswers =>
  Object.fromEntries(FIELDS.map((field, i) => [field, read(field, i)])) as Record<(typeof FIELDS)[number], number>;

const NO_ANSWERS = /* @__PURE__ */ figures(() => 0);

export const addAnswers = (a: RecentAnswers | null, b: RecentAnswers | null): RecentAnswers | null =>
  a === null || b === null
    ? (a ?? b)
    : figures((field) => (field === 'silenceMs' ? Math.max(a[field], b[field]) : a[field] + b[field]));

/** Returns the share of the prompts' tokens that the engines found in their caches, or null if it is unknown. */
export const cacheHitPercent = (recent: RecentAnswers | null): number | null =>
  recent?.promptTokens ? (100 * recent.cachedTokens) / recent.promptTokens : null;

/**
 * Returns the value of the tag, such as `120 0 4 0 1800`, or null if there is nothing to report. The tokens and the
 * detour follow only if there are any.
 */
export function answersText(recent: RecentAnswers | null, detour: Detour | null = null): string | null {
  if (recent === null && detour === null) return null;
  const values = FIELDS.map((field) => Math.round(recent?.[field] ?? 0));
  const counts = values.slice(0, -2).map((value) => Math.min(value, 999_999_999));
  return [...counts, ...(recent?.promptTokens || detour ? values.slice(-2) : []), detour].join(' ').trimEnd();
}

/** Null: the text is not a value of the tag. */
export function parseAnswers(text: unknown): RecentAnswers | null {
  if (typeof text !== 'string' || !/^\d{1,9}( \d{1,9}){4}(( \d{1,15}){2}( unlisted| unreachable)?)?$/.test(text))
    return null;
  const values = text.split(' ');
  return {
    ...figures((_, position) => Number(values[position] ?? 0)),
    detour: values[FIELDS.length] as Detour | undefined,
  };
}

const WINDOW_MINUTES = 15;

/** Adds up the figures by minute. */
export class RecentWindow {
  readonly #minutes = new Map<number, RecentAnswers>();

  add(figures: Partial<RecentAnswers>, nowMs: MonoMs): void {
    const minute = Math.floor(nowMs / MINUTE_MS);
    const before = this.#minutes.get(minute);
    if (before === undefined) {
      for (const old of this.#minutes.keys()) if (old <= minute - WINDOW_MINUTES) this.#minutes.delete(old);
    }
    this.#minutes.set(minute, addAnswers(before ?? null, { ...NO_ANSWERS, ...figures }) ?? NO_ANSWERS);
  }

  /** Null: there were no answers. */
  sum(nowMs: MonoMs): RecentAnswers | null {
    const first = Math.floor(nowMs / MINUTE_MS) - WINDOW_MINUTES;
    const recent = [...this.#minutes].filter(([minute]) => minute > first);
    return recent.reduce<RecentAnswers | null>((sum, [, one]) => addAnswers(sum, one), null);
  }
}
