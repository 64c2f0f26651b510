import { numberIn, parseJson } from '@synkti/core/text/json-syntax';
import { SimInputError } from '../error.ts';

/**
 * Recorded capacity in the public format of skypilot-org/spot-traces:
 * `{"metadata": {"gap_seconds": G}, "data": [n0, n1, ...], "prices": [p0, ...]?}`. Value i is the number of nodes that could
 * run for G seconds after tick i.
 */
export interface Trace {
  readonly name: string;
  readonly gapMs: number;
  readonly data: Uint16Array;
  /** USD per hour at each tick. Null: the file has no prices. */
  readonly prices: Float64Array | null;
  /** Highest number of nodes. */
  readonly nodes: number;
}

const EXAMPLE = '{"metadata": {"gap_seconds": 300}, "data": [1, 1, 0]}, with the number of nodes that could run';
const MAX_TICKS = 10_000_000;

/** @throws SimInputError with the problem and its position */
export function parseTrace(name: string, text: string): Trace {
  const wrong = (what: string): SimInputError => new SimInputError(`trace ${name}: ${what}`);
  if (!text.trimStart().startsWith('{')) throw wrong(`not a JSON object such as ${EXAMPLE}`);
  const json = parseJson(text, `trace ${name}`, (message) => new SimInputError(message));
  const { metadata, data, prices } = json as { metadata?: unknown; data?: unknown; prices?: unknown };
  const gap = typeof metadata === 'object' && metadata !== null ? Reflect.get(metadata, 'gap_seconds') : undefined;
  if (typeof gap !== 'number' || !(gap > 0) || gap > 86_400) {
    throw wrong(`metadata.gap_seconds must be a number of seconds up to a day, got ${JSON.stringify(gap)}`);
  }
  if (!Array.isArray(data) || data.length === 0) throw wrong('"data" must be a list with at least one tick');
  if (data.length > MAX_TICKS) throw wrong(`"data" has ${data.length} ticks, at most ${MAX_TICKS} can be read`);
  let nodes = 0;
  data.forEach((n: unknown, i) => {
    if (typeof n !== 'number' || !Number.isInteger(n) || n < 0 || n > 65_535) {
      throw wrong(`data[${i}] must be a whole number of nodes, got ${JSON.stringify(n)}`);
    }
    nodes = Math.max(nodes, n);
  });
  const listed = Array.isArray(prices) && prices.length > 0 ? prices : null;
  if (listed !== null && listed.length !== data.length) {
    throw wrong(`"prices" has ${listed.length} entries, but "data" has ${data.length}. Both need the same number`);
  }
  const usd = listed?.map((given: unknown, i) => {
    const price = numberIn(given);
    if (price >= 0 && price <= 10_000) return price;
    throw wrong(`prices[${i}] must be USD per hour, got ${JSON.stringify(given)}`);
  });
  const gapMs = Math.round(gap * 1000);
  return {
    name,
    gapMs,
    data: Uint16Array.from(data),
    prices: usd === undefined ? null : Float64Array.from(usd),
    nodes,
  };
}

/** @throws SimInputError unless all traces have the same gap, because all zones of a run share one clock */
export function requireOneGap(traces: readonly Trace[]): void {
  const first = traces[0];
  const other = traces.find((trace) => trace.gapMs !== first?.gapMs);
  if (first === undefined || other === undefined) return;
  throw new SimInputError(
    `traces ${first.name} and ${other.name} differ in gap_seconds (${first.gapMs / 1000} and ${other.gapMs / 1000}); ` +
      'use traces with the same gap',
  );
}
