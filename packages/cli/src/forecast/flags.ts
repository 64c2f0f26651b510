import type { ClusterFlags, PriceFlags } from '../flags.ts';

export interface ForecastFlags extends ClusterFlags, PriceFlags {
  readonly days: string;
  readonly history: string;
  readonly nodes?: string;
  readonly app?: string | true;
  readonly stack?: string;
  readonly pools?: string;
  readonly interruptions: string;
  readonly boot: string;
  readonly runs: string;
  readonly seed: string;
}

/** Hours in an average month, as AWS counts them. */
export const MONTH_HOURS = 730;
