/**
 * Cost of capacity over time. EC2 provides 90 days of spot prices, but no on-demand prices. Those come from the AWS
 * Price List or from the user's file. If neither has a price, results that need it are omitted.
 */
import { describeSpotPrices, type SpotPrice } from '@synkti/aws/describe';
import type { Attempt } from '@synkti/core/tasks/queue/task';
import { isObject } from '@synkti/core/text/json';
import { numberIn } from '@synkti/core/text/json-syntax';
import { UserError } from '@synkti/core/text/user-error';
import { HOUR_MS } from '@synkti/core/units';
import type { Session } from '../account/session.ts';
import { readJson } from '../files.ts';
import { type OpsNode, poolName } from './answers.ts';

export interface PricePoint {
  readonly fromMs: number;
  readonly usdPerHour: number;
}

export interface PriceBook {
  /** By {@link poolName}, in order of time. */
  readonly spot: ReadonlyMap<string, readonly PricePoint[]>;
  /** By instance type. */
  readonly onDemand: ReadonlyMap<string, number>;
}

export const NO_PRICES: PriceBook = { spot: new Map(), onDemand: new Map() };

/** EC2 keeps no older prices. */
const HISTORY_MS = 90 * 24 * HOUR_MS;

type Pool = Pick<SpotPrice, 'instanceType' | 'zone'>;

/** Reads the spot prices of pools over a period, or the current ones. */
export async function readSpotPrices(
  session: Session,
  pools: readonly Pool[],
  [fromMs, toMs] = [Date.now(), Date.now()],
): Promise<SpotPrice[]> {
  if (pools.length === 0) return [];
  return describeSpotPrices(await session.client('ec2'), pools, [Math.max(fromMs, toMs - HISTORY_MS), toMs]);
}

/** Returns the prices over a period by {@link poolName}, in order of time. */
export async function readSpotHistory(
  session: Session,
  pools: readonly Pool[],
  fromMs: number,
  toMs: number,
): Promise<Map<string, PricePoint[]>> {
  const history = new Map<string, PricePoint[]>();
  const prices = await readSpotPrices(session, pools, [fromMs, toMs]);
  for (const { instanceType, zone, usdPerHour, sinceMs } of prices.sort((a, b) => a.sinceMs - b.sinceMs)) {
    const name = poolName(instanceType, zone);
    const points = history.get(name) ?? [];
    points.push({ fromMs: sinceMs, usdPerHour });
    history.set(name, points);
  }
  return history;
}

/**
 * In USD. Null: no price is known. A price applies until the next one. The first one also applies to the time before
 * it.
 */
export function spentOn(history: readonly PricePoint[] | undefined, fromMs: number, toMs: number): number | null {
  if (history === undefined || history.length === 0) return null;
  let usd = 0;
  history.forEach(({ fromMs: start, usdPerHour }, i) => {
    const begin = i === 0 ? fromMs : Math.max(fromMs, start);
    const end = Math.min(toMs, history[i + 1]?.fromMs ?? Number.POSITIVE_INFINITY);
    if (end > begin) usd += (usdPerHour * (end - begin)) / HOUR_MS;
  });
  return usd;
}

/** Where and how a node runs. */
export type Runs = Pick<OpsNode, 'instanceType' | 'zone' | 'lifecycle'>;

/** Cost of a node over a period in USD. Null: no price is known. */
export function costOf(node: Runs, fromMs: number, toMs: number, book: PriceBook): number | null {
  if (toMs <= fromMs) return 0;
  if (node.lifecycle === 'spot') return spentOn(book.spot.get(poolName(node.instanceType, node.zone)), fromMs, toMs);
  return onDemandCost(node, fromMs, toMs, book);
}

/** The cost of an execution in USD: its share of the instance, and of the volume if it has reserved disk. Null: no price is known. */
export function executionCost(attempt: Attempt, nowMs: number, book: PriceBook): number | null {
  const { startedMs, endedMs, share, volumeUsdPerHour = 0 } = attempt;
  const toMs = endedMs ?? nowMs;
  const ofNode = costOf(attempt, startedMs, toMs, book);
  return ofNode === null ? null : ofNode * share + (volumeUsdPerHour * Math.max(0, toMs - startedMs)) / HOUR_MS;
}

export function onDemandCost(node: Runs, fromMs: number, toMs: number, book: PriceBook): number | null {
  const price = book.onDemand.get(node.instanceType);
  return price === undefined ? null : (price * Math.max(0, toMs - fromMs)) / HOUR_MS;
}

/** State reasons of EC2 for a spot interruption. */
const INTERRUPTED = /^Server\.SpotInstance(Termination|Shutdown)$/;

/** Whether EC2 ended a node, which makes its first hour free. The cause in its report decides if EC2 gives no reason. */
export function wasInterrupted(node: Pick<OpsNode, 'endReason'> | undefined, cause?: string): boolean {
  const reason = node?.endReason ?? null;
  return reason === null ? cause === 'interruption' : INTERRUPTED.test(reason);
}

/** Reads a file such as `{"m7g.large": 0.0816}`, in USD per hour. @throws UserError */
export function readOnDemandPrices(file: string, option: string): ReadonlyMap<string, number> {
  const json = readJson(file, option);
  if (!isObject(json)) {
    throw new UserError(
      `${option} ${file} must be JSON such as {"m7g.large": 0.0816}: USD per hour for each instance type.`,
    );
  }
  return new Map(
    Object.entries(json).map(([type, given]) => {
      const price = numberIn(given);
      if (price > 0 && price <= 10_000) return [type, price] as const;
      const found = JSON.stringify(given).slice(0, 40);
      throw new UserError(`${option} ${file}: the price of "${type}" is ${found}. Use USD per hour, such as 0.0816.`);
    }),
  );
}
