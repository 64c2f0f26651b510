/** What the size record remembers about launches that were of no use, so that it outlasts slots and nodes. */

import type { InstanceSize } from '../hardware/instance-sizes.ts';
import type { WallMs } from '../time.ts';
import { MINUTE_MS } from '../units.ts';

/** An error with which EC2 has refused a launch. */
export interface RefusalCause {
  readonly kind: 'capacity' | 'quota' | 'configuration' | 'not-found';
  readonly code: string;
  /** EC2's words. They are absent for a lack of capacity. */
  readonly message?: string | undefined;
  /** This is present if the other capacity type was refused for another cause. */
  readonly mixed?: MixedRefusal | undefined;
}

/** The error codes if one capacity type has no capacity, and the other has no quota. The quota's code tells which is which. */
export interface MixedRefusal {
  readonly capacity: string;
  readonly quota: string;
}

/** See scaling/refused-sizes.ts. */
export interface RefusedSize extends RefusalCause {
  readonly size: InstanceSize;
  /** When EC2 began to refuse the size. */
  readonly sinceMs: WallMs;
  /** When it last did. */
  readonly atMs: WallMs;
}

/** See tasks/suspend/failure.ts. */
export interface CriuFailure {
  /** The revision of the node on which CRIU failed. */
  readonly revision: string;
  readonly atMs: WallMs;
}

/** For this long after a refusal, no node is given up in favor of the size. A lower value ends more nodes for launches that then fail. */
export const DISTRUST_MS = 30 * MINUTE_MS;
