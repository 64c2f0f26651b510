/** Tracks the created resources of one temporary cluster, so that they can be deleted at any time. */

import { awaitDeletion, DeletionFailure, findAttempt, nameOf, poll, startDeletion } from '@synkti/client/stacks';
import type { Aws } from './aws.ts';
import { TemporaryClusterError } from './error.ts';
import type { Heartbeat } from './lease.ts';
import { TAG_ATTEMPT } from './names.ts';

export class ClusterHandle {
  readonly attempt: string;
  readonly stackName: string;
  readonly #aws: Aws;
  readonly #say: (line: string) => void;
  /** ARN of the stack. Null: unknown. */
  stackId: string | null = null;
  /** The creation was requested. The stack may exist even without a response. */
  asked = false;
  heartbeat: Heartbeat | null = null;
  /** Deletes the uploaded template. Null: there is none. */
  deleteTemplate: (() => Promise<void>) | null = null;
  isDeleted = false;
  #ending: Promise<void> | null = null;

  constructor(aws: Aws, attempt: string, stackName: string, say: (line: string) => void) {
    this.#aws = aws;
    this.attempt = attempt;
    this.stackName = stackName;
    this.#say = say;
  }

  /**
   * Deletes the template after CloudFormation has read it. A failure only leaves one file in the bootstrap bucket.
   */
  async removeTemplate(): Promise<void> {
    const { deleteTemplate } = this;
    this.deleteTemplate = null;
    await deleteTemplate?.().catch((error: unknown) => {
      this.#say(`could not delete the template: ${this.#aws.explain(error).message}`);
    });
  }

  /** Idempotent. Can be retried after a failure. @throws TemporaryClusterError */
  deleteCluster(): Promise<void> {
    this.#ending ??= this.#undo().catch((error: unknown) => {
      this.#ending = null;
      throw this.#aws.explain(error);
    });
    return this.#ending;
  }

  async #undo(): Promise<void> {
    await this.heartbeat?.stop();
    await this.removeTemplate();
    if (this.stackId === null && this.asked) {
      const attempt = { Key: TAG_ATTEMPT, Value: this.attempt };
      this.stackId = await findAttempt(this.#aws.cloudformation, this.stackName, attempt);
    }
    if (this.stackId !== null) await deleteStack(this.#aws, this.stackId, this.#say);
    this.isDeleted = true;
    this.#aws.close();
  }
}

/** The deletion of a cluster with a load balancer takes several minutes. The functions have a limit of 15 minutes. */
const DELETE_MS = 45 * 60_000;

/**
 * Deletes the stack and waits until it is gone. Idempotent.
 *
 * @throws TemporaryClusterError LEFT_BEHIND with the remaining resources, or another error if the deletion could not start
 */
async function deleteStack({ cloudformation }: Aws, id: string, say: (line: string) => void): Promise<void> {
  const [name, startedMs, limit] = [nameOf(id), performance.now(), AbortSignal.timeout(DELETE_MS)];
  await startDeletion(cloudformation, id);
  say(`deleting the stack ${name}; CloudFormation continues even if this process ends`);
  try {
    await awaitDeletion(cloudformation, id, limit).catch(async (error: unknown) => {
      if (!(error instanceof DeletionFailure) || limit.aborted) throw error;
      // A deletion that fails for a temporary reason, such as a network interface in use, can succeed the second time.
      await poll(() => startDeletion(cloudformation, id));
      say(`could not delete the stack ${name}; trying again`);
      await awaitDeletion(cloudformation, id, limit);
    });
  } catch (error) {
    if (!(error instanceof DeletionFailure)) throw error;
    const advice = `Fix the cause, then run: aws cloudformation delete-stack --stack-name ${name}.`;
    throw new TemporaryClusterError('LEFT_BEHIND', `${error.message} ${advice}`);
  }
  say(`deleted the stack ${name} in ${seconds(performance.now() - startedMs)}`);
}

export const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;
