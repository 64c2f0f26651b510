/**
 * A container whose image is pulled before the rest of its task is ready. The image is protected from eviction from then on,
 * because `TaskImages.use` does not return until the container has started or been abandoned.
 */
import { failure } from '@synkti/core/result';
import type { StartError, StartResult } from '../program/program.ts';
import type { PinnedImageOptions } from '../versions/pinned-image.ts';

type StartContainer = PinnedImageOptions['start'];

/** A program could not be started, or its image could not be pulled. */
export class StartFailed extends Error {
  readonly isNodeProblem: boolean;
  readonly missingProgram: string | undefined;
  constructor({ reason, isNodeProblem, missingProgram }: StartError) {
    super(reason);
    this.missingProgram = missingProgram;
    this.isNodeProblem = isNodeProblem;
  }
}

export class PendingContainer {
  /** Resolves when the node has the image. It rejects with `StartFailed` or `PinsUnavailable`. */
  readonly pulled: Promise<void>;
  readonly #result: Promise<StartResult>;
  #provideStart: (start: StartContainer) => void = () => {};

  /** @param withImage gets the image, and then calls its argument */
  constructor(withImage: (start: StartContainer) => Promise<StartResult>) {
    const start = new Promise<StartContainer>((resolve) => {
      this.#provideStart = resolve;
    });
    let onPulled = (): void => {};
    const pulled = new Promise<void>((resolve) => {
      onPulled = resolve;
    });
    this.#result = withImage(async (...pulledImage) => {
      onPulled();
      return (await start)(...pulledImage);
    });
    const failed = this.#result.then((result) =>
      result.ok ? undefined : Promise.reject(new StartFailed(result.error)),
    );
    this.pulled = Promise.race([pulled, failed]);
  }

  start(start: StartContainer): Promise<StartResult> {
    this.#provideStart(start);
    return this.#result;
  }

  /** Releases the image. It has no effect after `start`. */
  abandon(): void {
    this.#provideStart(async () => failure({ reason: 'the task was stopped before its start', isNodeProblem: false }));
  }
}
