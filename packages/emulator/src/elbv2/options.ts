import type { WallMs } from '@synkti/core/time';
import type { TargetHealthState } from './target.ts';

export interface TargetHealthChange {
  readonly targetGroupArn: string;
  readonly targetId: string;
  readonly port: number;
  readonly state: TargetHealthState;
  readonly reason: string | null;
  readonly atMs: WallMs;
}

export interface Elbv2Options {
  /**
   * Real seconds per second of AWS's settings. With 0.2, a health check with an interval of 5 s runs every second, and
   * a deregistration delay of 30 s ends after 6 s. Default 1.
   */
  readonly timeScale?: number;
  /**
   * Time during which a deregistered target still receives new requests, in real ms. Default 10,000 (an ALB needs 10 to
   * 25 s).
   */
  readonly deregistrationLagMs?: number;
  /** Timeout for a connection to a target, in real ms. Default 10,000. */
  readonly connectTimeoutMs?: number;
}
