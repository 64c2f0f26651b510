/**
 * Computes the billed time of an instance:
 * - EC2 bills each second from running to the end, and at least 60 s (EC2 on-demand pricing page, "per-second
 *   billing").
 * - A spot instance that EC2 interrupts within its first hour is free (EC2 User Guide, "Billing for interrupted Spot
 *   Instances").
 * - Pending time is free.
 */
export interface Lifetime {
  readonly runningMs: number;
  readonly spot: boolean;
  readonly interruptedByAws: boolean;
}

const MINIMUM_MS = 60_000;
const FREE_INTERRUPTED_MS = 3_600_000;

/** The billed milliseconds, rounded up to whole seconds. */
export function chargedMs(life: Lifetime): number {
  if (life.runningMs <= 0 || isForgiven(life)) return 0;
  return Math.max(MINIMUM_MS, Math.ceil(life.runningMs / 1000) * 1000);
}

export function isForgiven(life: Lifetime): boolean {
  return life.spot && life.interruptedByAws && life.runningMs < FREE_INTERRUPTED_MS;
}

/** The list prices of gp3 in us-east-1, in dollars a month. Spot Instances get no discount on them. */
const GP3 = { gib: 0.08, iops: 0.005, throughput: 0.04, freeIops: 3_000, freeThroughput: 125 };
const MONTH_HOURS = 730;

interface Gp3Volume {
  readonly sizeGiB: number;
  readonly iops: number;
  /** In MiB/s. */
  readonly throughput: number;
}

export const volumeUsdPerHour = ({ sizeGiB, iops, throughput }: Gp3Volume): number =>
  (GP3.gib * sizeGiB + GP3.iops * (iops - GP3.freeIops) + GP3.throughput * (throughput - GP3.freeThroughput)) /
  MONTH_HOURS;
