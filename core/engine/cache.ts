/** The use of vLLM's prefix cache, from its own counters. */

import { sumOf } from '../sum.ts';

export interface CacheUse {
  readonly promptTokens: number;
  readonly cachedTokens: number;
}

/** With data parallelism, each counter has several series. */
const COUNTERS = /^vllm:prefix_cache_(queries|hits)_total(?:\{.*\})?[ \t]+(\d+(?:\.\d+)?(?:e\+\d\d)?)/gm;
/** The agent's probes of an idle engine have fewer tokens than one block of the cache. They are no misses. */
const BLOCK_TOKENS = 16;

/** Returns null if the page has no such counters. */
export function readCacheUse(metricsPage: string): CacheUse | null {
  const series = [...metricsPage.matchAll(COUNTERS)];
  const sum = (wanted: string): number => sumOf(series, ([, name, value]) => (name === wanted ? Number(value) : 0));
  return series.length === 0 ? null : { promptTokens: sum('queries'), cachedTokens: sum('hits') };
}

/** Returns the use between two readings, or null if there was none. A restart sets the counters back. */
export function cacheUseBetween(before: CacheUse, now: CacheUse): CacheUse | null {
  const [promptTokens, cachedTokens] = [now.promptTokens - before.promptTokens, now.cachedTokens - before.cachedTokens];
  return promptTokens < BLOCK_TOKENS || cachedTokens < 0 ? null : { promptTokens, cachedTokens };
}
