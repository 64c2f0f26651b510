/**
 * Policies for a service whose number of nodes follows its load: the scaler of Synkti's nodes, and a model of Auto
 * Scaling's target tracking.
 */
import { createScaler, stepScaler } from '@synkti/core/scaling/scaler';
import type { ScalingSpec } from '@synkti/core/spec/spec';
import { DEFAULT_SCALING } from '@synkti/core/spec/spec';
import { monoMs, wallMs } from '@synkti/core/time';

export interface ScalingView {
  readonly second: number;
  /** Requests in the last second, divided by the nodes that serve. */
  readonly requestsPerNode: number;
  /** Nodes that serve. */
  readonly ready: number;
  /** Desired number of nodes. */
  readonly desired: number;
  /** After an interruption: for one hour, the spot nodes in the largest pool, which EC2 can interrupt together. */
  readonly atRisk: number;
}

/** A policy can have state. Each run has its own. */
export interface ScalingPolicy {
  readonly name: string;
  /** Returns the desired number of nodes. The simulator applies the minimum and maximum. */
  resize(view: ScalingView): number;
}

export interface ScalingLimits {
  /** Requests per second and node. */
  readonly target: number;
  readonly min: number;
  readonly max: number;
  /** Additional nodes after an interruption. */
  readonly overprovision: number;
}

/** Nodes report their load once per second, and the report takes up to this time. */
const REPORT_DELAY_S = 3;

export function synktiScaler({ target, min, max, overprovision }: ScalingLimits): ScalingPolicy {
  const scaler = createScaler();
  const scaling: ScalingSpec = {
    min,
    max,
    targets: [{ metric: 'requests', perNode: target }],
    overprovision,
    schedule: [],
    ...DEFAULT_SCALING,
  };
  const reports: number[] = [];
  return {
    name: 'synkti',
    resize: ({ second, requestsPerNode, ready, desired, atRisk }) => {
      reports.push(requestsPerNode);
      const known = reports.length > REPORT_DELAY_S ? (reports.shift() ?? 0) : requestsPerNode;
      const loads = new Array<readonly number[]>(ready).fill([known]);
      const headroom = Math.min(overprovision, atRisk);
      const view = { scaling, desired, loads, unreported: Math.max(0, desired - ready), headroom };
      const ctx = { nowMs: monoMs(1_000 * second), wallMs: wallMs(1_000 * second) };
      return stepScaler(scaler, view, ctx)?.desired ?? desired;
    },
  };
}

/** Minutes above the target until a scale-out, and below 90% of it until a scale-in. */
const OUT_MINUTES = 3;
const IN_MINUTES = 15;

/**
 * Target tracking of Auto Scaling with a metric of the load balancer: one value per minute, three values above the
 * target before it grows, and 15 values below 90% of the target before it shrinks.
 */
export function autoScaling({ target }: ScalingLimits): ScalingPolicy {
  const minutes: number[] = [];
  let sum = 0;
  return {
    name: 'auto-scaling',
    resize: ({ second, requestsPerNode, ready, desired }) => {
      sum += requestsPerNode;
      if (second % 60 !== 59) return desired;
      minutes.push(sum / 60);
      sum = 0;
      const wanted = Math.ceil((ready * (minutes.at(-1) ?? 0)) / target);
      const isAbove = minutes.length >= OUT_MINUTES && minutes.slice(-OUT_MINUTES).every((one) => one > target);
      // Nodes that still start count as capacity, so one alarm does not launch them twice.
      if (isAbove) return Math.max(desired, wanted);
      const isBelow = minutes.length >= IN_MINUTES && minutes.slice(-IN_MINUTES).every((one) => one < 0.9 * target);
      return isBelow ? Math.min(desired, wanted) : desired;
    },
  };
}

/** Always enough nodes for the highest load. */
export const fixedSize = ({ target }: ScalingLimits, peak: number): ScalingPolicy => ({
  name: 'fixed',
  resize: () => Math.ceil(peak / target),
});
