import type { CallCount } from '@synkti/emulator';
import type { ScalingFigures } from '../checks/size-watch.ts';

/** Measurements of the run itself, shown with the report. */
export interface RunFigures {
  readonly seed: string;
  readonly scenario: string;
  readonly nodes: number;
  readonly wallMs: number;
  readonly noticeMs?: number;
  /** True if notices or the times of the policy are shorter than on AWS. */
  readonly isShortened?: boolean;
  /** The load average of this machine at the end of the scenario, divided by its cores. */
  readonly loadPerCore?: number;
  /** Peak memory of all processes, in MiB. Null: unknown on this system. */
  readonly memoryMiB: number | null;
  readonly agentMemoryMiB: number | null;
  /** Pauses of the rehearsal's event loop, which can add to a measured latency. */
  readonly pauseP99Ms: number;
  readonly pauseMaxMs: number;
  readonly calls: readonly CallCount[];
  /** Null: the cluster did not scale with its load. */
  readonly scaling?: ScalingFigures | null;
  /** How long the user's service keeps an idle connection. Null: for longer than a load balancer, or not measured. */
  readonly idleTimeoutMs?: number | null;
  /** Internal errors of the emulator. */
  readonly troubles: readonly string[];
}
