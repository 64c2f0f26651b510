/**
 * Computes the cost of executions: the share of the node, multiplied by the node's price. EC2 provides 90 days of spot
 * prices, and the AWS Price List has today's on-demand prices.
 */
import { deniedAction } from '@synkti/aws/failure';
import type { Session } from '@synkti/client';
import { executionCost, NO_PRICES, type PriceBook, readOnDemand, readSpotHistory } from '@synkti/client/prices';
import type { Unseen } from '@synkti/client/view';
import type { Attempt } from '@synkti/core/tasks/queue/task';

export interface Cost {
  /** Cost of the executions with a known price. */
  readonly usd: number;
  /** Executions that are not included, and why. Null: all are included. */
  readonly without: string | null;
}

/** Formats an amount with two decimals, or with four if it is below ten cents. */
export const dollarText = (usd: number, lessThan = 'less than'): string =>
  usd > 0 && usd < 0.0001 ? `${lessThan} $0.0001` : `$${usd.toFixed(usd > 0 && usd < 0.1 ? 4 : 2)}`;

/**
 * Returns what these executions have cost, and which of them have no known price. On the local cluster, the cost is
 * zero.
 *
 * @param givenPrices on-demand prices from the user, which take precedence over the price list
 */
export async function costOf(
  session: Session,
  attempts: readonly Attempt[],
  nowMs: number,
  givenPrices = NO_PRICES.onDemand,
): Promise<Cost> {
  if (session.local !== undefined) return { usd: 0, without: null };
  const spot = attempts.filter(({ lifecycle }) => lifecycle === 'spot');
  const onDemand = attempts.filter(({ lifecycle }) => lifecycle !== 'spot');
  const endOf = ({ endedMs }: Attempt): number => endedMs ?? nowMs;
  const fromMs = spot.reduce((first, { startedMs }) => Math.min(first, startedMs), Number.POSITIVE_INFINITY);
  const toMs = spot.reduce((last, attempt) => Math.max(last, endOf(attempt)), 0);
  const types = onDemand.map(({ instanceType }) => instanceType);
  const unseen: Unseen[] = [];
  let missingPermission: string | null = null;
  const [history, listed] = await Promise.all([
    readSpotHistory(session, spot, fromMs, toMs).catch((error: unknown) => {
      const denied = deniedAction(error);
      if (denied === null) throw error;
      missingPermission = `the permission ${denied.action} is missing`;
      return NO_PRICES.spot;
    }),
    readOnDemand(session, types, givenPrices, unseen),
  ]);
  if (missingPermission !== null && onDemand.length === 0) {
    return { usd: 0, without: `all, because ${missingPermission}` };
  }
  const book: PriceBook = { spot: history, onDemand: listed };
  let usd = 0;
  const unpriced = { spot: 0, onDemand: 0 };
  for (const attempt of attempts) {
    const cost = executionCost(attempt, nowMs, book);
    if (cost === null) unpriced[attempt.lifecycle === 'spot' ? 'spot' : 'onDemand'] += 1;
    else usd += cost;
  }
  const missing: string[] = [];
  const listProblem = unseen[0]?.why.replace(/\.$/, '') ?? 'set the price with --on-demand-price';
  if (unpriced.onDemand > 0) missing.push(`${unpriced.onDemand} on-demand (${listProblem})`);
  if (unpriced.spot > 0) {
    missing.push(`${unpriced.spot} on spot (${missingPermission ?? 'EC2 has no price for that time'})`);
  }
  return { usd, without: missing.length === 0 ? null : missing.join(', ') };
}
