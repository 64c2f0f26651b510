/** What the title of a column in a load file says about its contents. */

/** How the values of a column become requests per second. */
export type Unit =
  /** Each value is the number of requests in this many seconds. */
  | { readonly kind: 'rate'; readonly seconds: number }
  /** Each value is the number of requests from its timestamp to the next period. */
  | { readonly kind: 'count' }
  /** The values are something else. The reason completes "The column". */
  | { readonly kind: 'doubt'; readonly reason: string };

const SECONDS_IN: Readonly<Record<string, number>> = { ms: 0.001, s: 1, m: 60, h: 3_600, d: 86_400 };

/**
 * Returns the words of a title in lower case, without the names of resources. A load balancer can have the name
 * `rate-limiter`, which says nothing about the values.
 */
const wordsOf = (title: string): string =>
  title
    .replace(/\{[^}]*\}|\S+:\S+|\b(?:app|net|targetgroup)\/\S+/g, ' ')
    .replace(/\S+-\S+/g, (name) => (/-per-|^requests?-/i.test(name) ? name : ' '))
    .replace(/([a-z])([A-Z])/g, '$1 $2')
    .replace(/[_-]/g, ' ')
    .toLowerCase()
    .replace(/request(?=count)|count(?=pertarget)|per(?=target)|response(?=time)/g, '$& ');

const PER_SECOND = /\b(?:[rqt]ps|reqps|i?rate)\b|\bsec(?:ond)?\b|\/ ?(?:s\b|period)|\bper s\b/;
const PER_TIME = /(?:\bper |\/ ?)(\d+)? ?(s|secs?|seconds?|mins?|minutes?|(?<=\d)m|h|hours?|days?)\b/;
const OTHER_METRIC =
  /\b(?:errors?|fail\w*|[2-5]xx|latency|duration|time|p\d\d|cpu|memory|bytes|hosts?|nodes?|connections?|per target|cumulative|max(?:imum)?|minimum|peak|sample count)\b/;

export const TOP_RANK = 3;

/** Returns a higher number the more certainly a title names the load, and -1 if it names another metric. */
export function rankOf(title: string): number {
  const words = wordsOf(title);
  const ranks = [/\b(?:count|sum|value)\b/, /\b(?:req|requests?|load|traffic|hits|throughput|rpm)\b/, PER_SECOND];
  const rank = /\brequest count\b/.test(words) ? TOP_RANK : ranks.findLastIndex((pattern) => pattern.test(words)) + 1;
  const selectsErrors = /\b(?:status|code)\w*=~?"?[45]/.test(title);
  if (!OTHER_METRIC.test(words) && !selectsErrors) return rank;
  return rank > 1 ? 0 : -1;
}

/** Returns true if the values are certainly no requests. A peak or the number of connections can stand for the load. */
export const isOtherMetric = (title: string): boolean =>
  /\b(?:per target|connection count|(?:seconds|bytes) sum)\b/.test(wordsOf(title)) ||
  (rankOf(title) < 0 && /\b(?:errors?|[45]xx|latency|duration|time|cpu|memory|bytes|hosts?)\b/.test(wordsOf(title)));

/** Returns null if the title names no unit. */
export function unitOf(title: string): Unit | null {
  const query = unitOfQuery(title.replace(/\{[^}]*\}/g, ''));
  if (query !== null) return query;
  const words = wordsOf(title);
  if (/\brpm\b/.test(words)) return { kind: 'rate', seconds: 60 };
  const [, amount = '1', unit] = PER_TIME.exec(words) ?? [];
  if (unit !== undefined) return { kind: 'rate', seconds: Number(amount) * (SECONDS_IN[unit.slice(0, 1)] ?? 1) };
  if (/\bcount\)? ?[*/] ?\d/.test(words)) return doubt('is a formula, so its unit is unknown. Export the plain sum');
  if (PER_SECOND.test(words)) return { kind: 'rate', seconds: 1 };
  return /\b(?:count|sum)\b/.test(words) ? { kind: 'count' } : null;
}

/** Grafana uses the query of Prometheus as the title. There, `sum` adds series, and not the values of a period. */
function unitOfQuery(query: string): Unit | null {
  const isRate = /\bi?rate\(/.test(query);
  if (!isRate && !/\bincrease\(/.test(query)) {
    const isCounter = /\w_total\s*\)|^\s*[a-z]+_\w*requests?_total\s*$/.test(query);
    return isCounter ? doubt('is a counter that only grows. Export its rate(...) instead') : null;
  }
  const [, amount, unit = ''] = /\[(\d+)([smhd])\]/.exec(query) ?? [];
  const windowS = Number(amount) * (SECONDS_IN[unit] ?? Number.NaN);
  const [, divisor = '1'] = /\) ?\/ ?(\d+) *$/.exec(query) ?? [];
  if (!isRate && Number(divisor) === windowS) return { kind: 'rate', seconds: 1 };
  if (/[*/]/.test(query)) return doubt('is a formula, so its unit is unknown. Export only the rate(...)');
  if (isRate) return { kind: 'rate', seconds: 1 };
  if (windowS > 0) return { kind: 'rate', seconds: windowS };
  return query.includes('[$__interval]') ? { kind: 'count' } : doubt('has an unknown window. Export rate(...) instead');
}

const doubt = (reason: string): Unit => ({ kind: 'doubt', reason });

/** Returns the seconds in one unit of a column with times, or null if the title names no time. */
export function timeUnitOf(title: string): number | null {
  const words = wordsOf(title)
    .replace(/[()[\]]/g, ' ')
    .trim();
  const unit = words.replace(/^(?:t|time|elapsed(?: time)?|offset|timestamp|date(?: ?time)?)\b *(?:in )?/, '').trim();
  if (/^(?:ms|millis(?:econds?)?)$/.test(unit)) return 0.001;
  if (/^min(?:ute)?s?$/.test(unit)) return 60;
  if (/^(?:h|hours?)$/.test(unit)) return 3_600;
  if (/^days?$/.test(unit)) return 86_400;
  return /^(?:s|sec(?:ond)?s?)$/.test(unit) || (unit === '' && words !== '') ? 1 : null;
}

const GENERAL_WORD =
  /^(?:total|all|overall|combined|count|sum|value|reqs?|requests?|load|traffic|hits|throughput|[rqt]ps|reqps|rpm|rate|per|s|secs?|seconds?|mins?|minutes?|h|hours?)$/;

/** Returns true if a title names the whole load, like `rps` or `total`, and not a part of it, like `get_rps`. */
export const namesWholeLoad = (title: string): boolean =>
  title
    .replace(/([a-z])([A-Z])/g, '$1 $2')
    .toLowerCase()
    .match(/[a-z]+/g)
    ?.every((word) => GENERAL_WORD.test(word)) ?? false;

export const namesTotal = (title: string): boolean =>
  namesWholeLoad(title) && /(?<![a-z])(?:total|all|overall|combined)/i.test(title);
