import { seededRng } from '@synkti/core/rng';
import { HOUR_MS } from '@synkti/core/units';
import type { SimulateOptions } from '../campaign/options.ts';
import { kvKiBPerToken, type ModelFacts, modelFacts } from './model.ts';

/** Stores columns instead of objects, so that a task uses at most 60 bytes. */
export interface Workload {
  readonly arrivalMs: Float64Array;
  readonly lengthMs: Float64Array;
  readonly stateMiB: Float64Array;
  readonly model: Uint8Array;
  readonly models: readonly ModelFacts[];
}

/** Estimates from the prototype: 200 MB of KV cache per hour, at most 8 GB. */
const STATE_MIB_PER_HOUR = 200;
const STATE_MIB_MOST = 8000;
/** Tasks arrive evenly in this part of the simulated time. */
const ARRIVAL_SHARE = 0.8;
/** The tasks depend only on the seed, not on the policy. They are sorted by arrival. */
export function generateWorkload(options: SimulateOptions, seed: string): Workload {
  const rng = seededRng(`${seed}:tasks`);
  const n = options.tasks;
  const durationMs = options.duration * HOUR_MS;
  const leastMs = options.minHours * HOUR_MS;
  const mostMs = options.maxHours * HOUR_MS;
  const arrivalMs = Float64Array.from({ length: n }, () => Math.floor(rng.next() * durationMs * ARRIVAL_SHARE)).sort();
  const lengthMs = new Float64Array(n);
  const stateMiB = new Float64Array(n);
  const model = new Uint8Array(n);
  for (let i = 0; i < n; i++) {
    lengthMs[i] = Math.round(leastMs + rng.next() * (mostMs - leastMs));
    const hours = (lengthMs[i] as number) / HOUR_MS;
    const share = 0.5 + 0.5 * rng.next();
    model[i] = Math.floor(rng.next() * options.models);
    // Contexts are 50% to 100% full.
    stateMiB[i] =
      options.model === null
        ? Math.min(hours * STATE_MIB_PER_HOUR, STATE_MIB_MOST)
        : (Math.floor(options.model.contextTokens * share) * kvKiBPerToken(options.model.billions)) / 1024;
  }
  const facts = modelFacts(options);
  return { arrivalMs, lengthMs, stateMiB, model, models: Array.from({ length: options.models }, () => facts) };
}
