/** What an execution and its monitor need from checkpoint.ts, or from suspend/images.ts for a task with `suspend`. */
import type { Checkpoints } from './checkpoint.ts';

export interface Saver
  extends Pick<Checkpoints, 'usesMarkers' | 'prune' | 'measure' | 'close'>,
    Partial<
      Pick<
        Checkpoints,
        'onMarkerReplaced' | 'onNodeDraining' | 'onProgramEnded' | 'onProgramSucceeded' | 'savesWorkFolder'
      >
    > {
  /** This changes whenever a measurement finds that the task has written into its checkpoint folder. */
  readonly writeStamp?: bigint;
  /** Until when the program was last frozen for an image, by `performance.now`. It is infinite during a dump. */
  readonly frozenUntilMs?: number;
  save(seq: number, deadlineMs: number): ReturnType<Checkpoints['save']>;
}
