/** Tracks the created resources of one temporary cluster, so that they can be deleted at any time. */

import { DeleteStackCommand } from '@aws-sdk/client-cloudformation';
import { classify } from '../../aws/errors.js';
import { existingResources, findStack, stackEvents, tagsOf } from '../client/account/stacks.js';
import type { Aws } from './aws.js';
import { TemporaryClusterError } from './error.js';
import type { Heartbeat } from './lease.js';
import { DELETE_MS, failureText, MIN_POLL_MS, poll, stageNow, TAG_ATTEMPT } from './stack.js';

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
      const stack = await findStack(this.#aws.cloudformation, this.stackName);
      if (tagsOf(stack)[TAG_ATTEMPT] === this.attempt) this.stackId = stack?.StackId ?? null;
    }
    if (this.stackId !== null) await deleteStack(this.#aws, this.stackId, this.#say);
    this.isDeleted = true;
    this.#aws.close();
  }
}

/** A deletion that fails for a temporary reason, such as a network interface in use, can succeed the second time. */
const DELETIONS = 2;
/** Maximum number of consecutive failed polls. */
const MAX_FAILED_READS = 20;

/**
 * Deletes the stack and waits until it is gone. Idempotent.
 *
 * @throws TemporaryClusterError LEFT_BEHIND with the remaining resources, or another error if the deletion could not start
 */
export async function deleteStack(aws: Aws, id: string, say: (line: string) => void): Promise<void> {
  const name = id.split('/')[1] ?? id;
  let asked = 1;
  await aws.cloudformation.send(new DeleteStackCommand({ StackName: id }));
  say(`deleting the stack ${name}; CloudFormation continues even if this process ends`);
  const tookMs = await poll(
    async (elapsedMs) => {
      const { stage } = await stageNow(aws, id).catch((error: unknown) => {
        // Other credentials or permissions are necessary, so another read does not help.
        throw classify(error).kind === 'configuration' ? aws.explain(error) : error;
      });
      if (stage === 'deleted') return elapsedMs;
      if (stage === 'stuck') {
        if (asked >= DELETIONS) throw await left(aws, id, name, 'could not be deleted');
        await aws.cloudformation.send(new DeleteStackCommand({ StackName: id }));
        asked += 1;
        say(`could not delete the stack ${name}; trying again`);
      } else if (elapsedMs > DELETE_MS) {
        throw await left(aws, id, name, `still exists after ${seconds(elapsedMs)}`);
      }
      return null;
    },
    { delayMs: MIN_POLL_MS, maxFailed: MAX_FAILED_READS },
  );
  say(`deleted the stack ${name} in ${seconds(tookMs)}`);
}

async function left(aws: Aws, id: string, name: string, what: string): Promise<TemporaryClusterError> {
  const events = await stackEvents(aws.cloudformation, id).catch(() => []);
  const remaining = [...existingResources(events)].map(
    ([logicalId, { ResourceType }]) => `${logicalId} (${ResourceType})`,
  );
  const why = failureText(events.filter(({ ResourceStatus }) => ResourceStatus === 'DELETE_FAILED'));
  const shown = remaining.slice(0, 10).join(', ');
  const more = remaining.length > 10 ? ` and ${remaining.length - 10} more` : '';
  return new TemporaryClusterError(
    'LEFT_BEHIND',
    `The stack ${name} in ${aws.region} ${what}${why === null ? '' : `, because of ${why}`}. Remaining resources: ${shown === '' ? 'the stack itself' : shown}${more}. Fix the cause, then run: aws cloudformation delete-stack --stack-name ${name}.`,
  );
}

export const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;
