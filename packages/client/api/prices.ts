/** Prices of instances, and what a cluster has saved. Start with `PriceBook` and `readSavings`. */

export { readOnDemand, readSavings, type Saved } from '../src/savings/read.ts';
export type { DaySums, PoolSums, Sums } from '../src/savings/savings.ts';
export {
  costOf,
  executionCost,
  NO_PRICES,
  type PriceBook,
  type PricePoint,
  readOnDemandPrices,
  readSpotHistory,
} from '../src/view/prices.ts';
