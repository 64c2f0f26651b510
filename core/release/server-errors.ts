/**
 * The rule that judges a version by its failed requests. It fails once the share of them is clearly above a limit:
 *
 *     While it is the only version      5%. The limit is higher for a version that clearly improves on an incident, and for
 *                                       one that is no worse than the last good version was in its bake time.
 *     While it has a part of the nodes  The share from before it served, plus 5% of the requests to that part.
 *
 * Each minute ends a period, which reaches back until its result is clear in either direction. So a busy service is judged
 * by three minutes, and a quiet one by all of them. The worst minutes of a period do not count, because a node that crashes
 * fails its requests until the load balancer notices.
 *
 * The rule assumes that requests fail independently of each other, and that each node gets a similar part of them.
 */
import { sumOf } from '../sum.ts';

export interface Counts {
  readonly requests: number;
  readonly errors: number;
}

/** All lists have one entry for each minute, and begin with the oldest. */
export interface ErrorFacts {
  /** The minutes to judge. */
  readonly minutes: readonly Counts[];
  /** The last minutes before the version first served. */
  readonly before: readonly Counts[];
  /** The minutes from then until those to judge. */
  readonly between: readonly Counts[];
  /** True if a rejected version served in the minutes before. */
  readonly followsRejected: boolean;
  /** The counts in the bake time of the last good version, if it had one. */
  readonly usual?: Counts | undefined;
  /** The part of the serving nodes that has the version, above 0 and at most 1. */
  readonly portion: number;
  readonly nodes: number;
  /** True if a node that fails quickly gets more than its part of the requests. */
  readonly attractsRequests: boolean;
  /** How many of a period's worst minutes do not count. */
  readonly sparedMinutes: number;
  /** True if no more minutes will follow. */
  readonly isFinal: boolean;
}

export interface ErrorVerdict {
  /** With `unclear`, too few requests have come to tell. */
  readonly result: 'passes' | 'unclear' | 'fails';
  /** The counts of the period that has failed, or else of all minutes. */
  readonly counts: Counts;
  /** The counts from before the version served. */
  readonly before: Counts;
  /** Why a share above the threshold passes. */
  readonly excuse?: 'improved' | 'usual' | undefined;
  /** The counts of all minutes but the worst, which become `usual` if the version is good. */
  readonly steady: Counts;
}

export const THRESHOLD_PERCENT = 5;
const THRESHOLD = THRESHOLD_PERCENT / 100;
const SHORTEST_PERIOD = 3;
/** With fewer requests, a single error exceeds the threshold. */
const ENOUGH_REQUESTS = 20;
/** A share to compare a part of the nodes with must be more exact. */
const REQUESTS_FOR_LEVEL = 100;
/** Fewer errors outside the worst minutes are stray ones. */
const MIN_ERRORS = 3;
/** With this many errors, a share counts as it is when the time is up. */
const MANY_ERRORS = 10;
/** A result is clear if chance would give it less than once in 200 times. */
const EVIDENCE = Math.log(200);
/** Shares drift by themselves, so one is lower or higher than another only by this factor. */
const DRIFT = 1.25;
/** A crash can spill this part of a minute into one that counts: half of the 20 seconds until health checks fail. */
const SPILL = 1 / 6;

const totalOf = (minutes: readonly Counts[]): Counts => ({
  requests: sumOf(minutes, ({ requests }) => requests),
  errors: sumOf(minutes, ({ errors }) => errors),
});

const shareOf = ({ requests, errors }: Counts): number => (requests === 0 ? 0 : errors / requests);

/** True if the counts are unlikely for this true share, by Chernoff's bound for the binomial distribution. */
function differs({ requests, errors }: Counts, share: number): boolean {
  const term = (seen: number, expected: number): number => (seen <= 0 ? 0 : seen * Math.log(seen / expected));
  return term(errors, requests * share) + term(requests - errors, requests * (1 - share)) >= EVIDENCE;
}

const isClearlyAbove = (counts: Counts, share: number): boolean => shareOf(counts) > share && differs(counts, share);
const isClearlyBelow = (counts: Counts, share: number): boolean => shareOf(counts) < share && differs(counts, share);

/** The highest true share that these counts leave likely. */
const atMost = ({ requests, errors }: Counts): number => Math.min(1, (errors + 3 * Math.sqrt(errors) + 4) / requests);

/** Returns the shortest period that ends with the last minute and has this many requests, or else all minutes. */
function latest(minutes: readonly Counts[], requests = ENOUGH_REQUESTS): Counts {
  const start = minutes.findLastIndex((_, index) => totalOf(minutes.slice(index)).requests >= requests);
  return totalOf(minutes.slice(Math.max(0, start)));
}

const withoutWorst = (minutes: readonly Counts[], { sparedMinutes }: ErrorFacts): Counts =>
  totalOf(minutes.toSorted((a, b) => b.errors - a.errors).slice(sparedMinutes));

/** Returns the counts of a period that one crashed node does not explain. */
function charged(minutes: readonly Counts[], facts: ErrorFacts): Counts {
  const { requests, errors } = withoutWorst(minutes, facts);
  const spill = (SPILL * totalOf(minutes).requests) / Math.max(1, minutes.length) / facts.nodes;
  return { requests, errors: errors < MIN_ERRORS ? 0 : Math.max(0, errors - spill) };
}

/** Returns the share that the other nodes may have. An incident can be growing, or can come and go. */
const levelOf = ({ before }: ErrorFacts): number =>
  Math.max(
    atMost(latest(before, Math.max(REQUESTS_FOR_LEVEL, totalOf(before.slice(-SHORTEST_PERIOD)).requests))),
    shareOf(latest(before, 1)),
    shareOf(totalOf(before.slice(-SHORTEST_PERIOD))),
  );

/** Returns the limits that the past allows. Errors that have ended since then excuse nothing. */
function excusesOf({ before, between, followsRejected, usual }: ErrorFacts): { improved: number; usual: number } {
  const since = [...before.slice(-SHORTEST_PERIOD), ...between];
  const periods = since.flatMap((_, start) =>
    since.slice(start).map((_, more) => since.slice(start, start + more + 1)),
  );
  const lowest = Math.min(1, ...periods.map((period) => atMost(totalOf(period))));
  const incident = latest(before);
  const isIncident = !followsRejected && isClearlyAbove(incident, THRESHOLD);
  // A version that was deployed into an outage does not make that outage usual.
  const isUsual = usual !== undefined && usual.errors >= MANY_ERRORS && shareOf(usual) < 1 / 2;
  return {
    improved: isIncident ? Math.min(shareOf(incident) / DRIFT, lowest * DRIFT) : 0,
    usual: isUsual && lowest > shareOf(usual) / 2 ? Math.max(atMost(usual), shareOf(usual) * DRIFT) : 0,
  };
}

/** Returns the first period whose share is clearly above the limit, or null if there is none. */
function findExcess(facts: ErrorFacts, limit: number): readonly Counts[] | null {
  const { minutes } = facts;
  for (let end = 1; end <= minutes.length; end++) {
    for (let start = Math.max(0, end - SHORTEST_PERIOD); start >= 0; start--) {
      const period = minutes.slice(start, end);
      if (isClearlyAbove(charged(period, facts), limit)) return period;
      if (isClearlyBelow(withoutWorst(period, facts), limit)) break;
    }
  }
  const whole = charged(minutes, facts);
  // An excuse needs proof, so too few requests to rule one out don't save a version.
  const isEnough = whole.errors >= MANY_ERRORS || (facts.portion === 1 && isClearlyAbove(whole, THRESHOLD));
  return facts.isFinal && isEnough && shareOf(whole) > limit ? minutes : null;
}

export function judgeErrors(facts: ErrorFacts): ErrorVerdict {
  const { minutes, portion } = facts;
  const isAlone = portion === 1;
  const [level, excuses] = [levelOf(facts), excusesOf(facts)];
  const limit = isAlone
    ? Math.max(THRESHOLD, excuses.improved, excuses.usual)
    : Math.max(level * DRIFT, level + portion * THRESHOLD);
  const counts = totalOf(minutes);
  const figures = { counts, before: latest(facts.before), steady: withoutWorst(minutes, facts) };
  // More errors than the version's nodes got requests show that the other nodes have begun to fail.
  const mostOwn = isAlone || facts.attractsRequests ? 1 : level + portion * DRIFT;
  if (minutes.some((minute) => isClearlyAbove(minute, mostOwn))) return { ...figures, result: 'unclear' };
  const excess = findExcess(facts, limit);
  if (excess !== null) return { ...figures, result: 'fails', counts: totalOf(excess) };
  // The worst minute may yet turn out to be the first of many.
  const share = shareOf(facts.isFinal ? charged(minutes, facts) : counts);
  if (share > limit || counts.requests * portion < ENOUGH_REQUESTS) return { ...figures, result: 'unclear' };
  const excuse = share <= THRESHOLD ? undefined : share <= excuses.usual ? 'usual' : 'improved';
  return { ...figures, result: 'passes', excuse: isAlone ? excuse : undefined };
}

/** True if this part of the nodes clearly fails most of its requests, in each of the last periods that one crash cannot fill. */
export function failsMost(minutes: readonly Counts[], portion: number, sparedMinutes: number): boolean {
  const busy = minutes.filter(({ requests }) => requests > 0);
  const periods = Array.from({ length: sparedMinutes + 1 }, (_, ago) =>
    latest(busy.slice(0, Math.max(0, busy.length - ago))),
  );
  return periods.every((counts) => isClearlyAbove(counts, portion / 2));
}

const percentText = (share: number): string => `${Number((100 * share).toFixed(share < 0.1 ? 1 : 0))}%`;

export const countsText = (counts: Counts): string =>
  `${percentText(shareOf(counts))} (${Math.round(counts.errors)} of ${Math.round(counts.requests)})`;

/** Begins the reason of a version that fails by this rule. */
export const TOO_MANY_ERRORS = 'It has too many server errors.';

/** Quotes the shares of a verdict. */
export function sharesText({ counts, before }: ErrorVerdict, portion: number): string {
  const where = portion === 1 ? 'While only this version served' : `With it on ${percentText(portion)} of the nodes`;
  const earlier = before.requests === 0 ? '' : `, against ${countsText(before)} before it`;
  return `${where}, ${countsText(counts)} of the requests failed${earlier}.`;
}

export const unreadableText = (error: string): string =>
  `The nodes cannot read the alarms or their metrics (${error}). They need cloudwatch:DescribeAlarms and cloudwatch:GetMetricData, and in isolated subnets the VPC endpoint monitoring.`;
