/** Creates, observes, and deletes the stack of a temporary cluster. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CreateStackCommand, type Stack, type StackEvent } from '@aws-sdk/client-cloudformation';
import { classify } from '../../aws/errors.js';
import { findStack, firstFailure, tagsOf } from '../client/account/stacks.js';
import type { Aws } from './aws.js';
import { TemporaryClusterError } from './error.js';

export interface StackRequest {
  readonly name: string;
  readonly template: { readonly body: string } | { readonly url: string };
  readonly tags: Readonly<Record<string, string>>;
  /** Null: CloudFormation uses the permissions of the caller. */
  readonly role: string | null;
  /** ID of the creation attempt, also used as a tag. Letters, digits, and hyphens. */
  readonly attempt: string;
}

/** The deletion of a cluster with a load balancer takes several minutes. The functions have a limit of 15 minutes. */
export const DELETE_MS = 45 * 60_000;

/**
 * Returns the ARN of the stack. It never changes a stack with the same name from another owner.
 *
 * @throws TemporaryClusterError NAME_TAKEN, or errors of the SDK if the stack was certainly not created
 */
export async function createStack(aws: Aws, request: StackRequest): Promise<string> {
  const { name, template, role, attempt } = request;
  try {
    const answer = await aws.cloudformation.send(
      new CreateStackCommand({
        StackName: name,
        ...('url' in template ? { TemplateURL: template.url } : { TemplateBody: template.body }),
        Capabilities: ['CAPABILITY_IAM'],
        OnFailure: 'DELETE',
        ClientRequestToken: attempt,
        Tags: Object.entries({ ...request.tags, [TAG_ATTEMPT]: attempt }).map(([Key, Value]) => ({ Key, Value })),
        ...(role === null ? {} : { RoleARN: role }),
      }),
    );
    if (answer.StackId !== undefined) return answer.StackId;
    throw new TemporaryClusterError('AWS', `CloudFormation returned no ID for the stack ${name}.`);
  } catch (error) {
    const { kind, code } = classify(error);
    const taken = code.startsWith('AlreadyExists');
    // If only the response was lost, the stack exists and has the tag of this attempt.
    if (!taken && kind !== 'unknown' && kind !== 'throttle') throw error;
    const own = await findStack(aws.cloudformation, name);
    if (own?.StackId !== undefined && tagsOf(own)[TAG_ATTEMPT] === attempt) return own.StackId;
    if (!taken) throw error;
    throw new TemporaryClusterError(
      'NAME_TAKEN',
      `The stack ${name} already exists in ${aws.region}. Use another name, or omit the name to get a random one.`,
      error,
    );
  }
}

export async function stageNow(
  aws: Aws,
  id: string,
): Promise<{ readonly stage: StackStage; readonly stack: Stack | null }> {
  const stack = await findStack(aws.cloudformation, id);
  return { stage: stack === null ? 'deleted' : stageOf(stack.StackStatus ?? ''), stack };
}

/** State of the stack from the owner's perspective. `deleting` and `deleted` also cover deletions by others. */
export type StackStage = 'creating' | 'ready' | 'failed' | 'deleting' | 'deleted' | 'stuck';

/** Maps the documented stack statuses. Unknown statuses are classified by their suffix. */
export function stageOf(status: string): StackStage {
  if (status === 'CREATE_COMPLETE') return 'ready';
  if (status === 'DELETE_COMPLETE') return 'deleted';
  if (status === 'DELETE_FAILED') return 'stuck';
  if (status === 'DELETE_IN_PROGRESS') return 'deleting';
  // The reconciler or a user updated the stack, so it exists.
  if (status.startsWith('UPDATE_') || status.startsWith('IMPORT_')) return 'ready';
  if (status.startsWith('ROLLBACK_') || status.endsWith('_FAILED')) return 'failed';
  return 'creating';
}

/** Describes the failure that caused the others. @param events oldest first. Null: no failure */
export function failureText(events: readonly StackEvent[]): string | null {
  const cause = firstFailure(events);
  if (cause === null) return null;
  const reason = (cause.ResourceStatusReason ?? '').replace(/\s+/g, ' ').trim().replace(/\.$/, '').slice(0, 400);
  return `${cause.LogicalResourceId} (${cause.ResourceType})${reason === '' ? '' : `: ${reason}`}`;
}

/** An earlier read may still show the state before a request, for example no stack after its creation. */
export const MIN_POLL_MS = 300;

interface PollOptions {
  readonly signal?: AbortSignal;
  /** Time before the first read. */
  readonly delayMs?: number;
  /** Maximum number of consecutive failed reads. */
  readonly maxFailed?: number;
}

/**
 * Reads until there is a result. Errors of AWS may be temporary, so some of them are ignored. Other errors end it.
 *
 * @param read returns null if there is no result yet
 */
export async function poll<T>(
  read: (elapsedMs: number) => Promise<T | null>,
  { signal, delayMs = 0, maxFailed = 10 }: PollOptions = {},
): Promise<T> {
  const startedMs = performance.now();
  if (delayMs > 0) await sleep(delayMs, undefined, { signal });
  for (let failed = 0; ; ) {
    const elapsedMs = performance.now() - startedMs;
    try {
      const result = await read(elapsedMs);
      if (result !== null) return result;
      failed = 0;
    } catch (error) {
      failed += 1;
      if (error instanceof TemporaryClusterError || failed >= maxFailed) throw error;
    }
    await sleep(nextPollMs(elapsedMs), undefined, { signal });
  }
}

/**
 * Returns the delay before the next poll in ms. It is a tenth of the elapsed time, so the result is never much too
 * late.
 */
export const nextPollMs = (elapsedMs: number): number =>
  Math.min(5_000, Math.max(MIN_POLL_MS, Math.round(Math.max(0, elapsedMs) / 10)));

export const stackName = (cluster: string): string => `synkti-temporary-${cluster}`;

export const TAG_TEMPORARY = 'synkti:temporary';
/** The owner, for people who look at the stack. */
export const TAG_OWNER = 'synkti:owner';
/** ID of one creation attempt. A stack with another ID belongs to someone else. */
export const TAG_ATTEMPT = 'synkti:attempt';

const LETTERS = 'abcdefghijklmnopqrstuvwxyz0123456789';
const LENGTH = 12;

/**
 * Returns `b` and twelve letters or digits. The probability that any two of 1,000 clusters get the same name is 1 in
 * 10^13.
 *
 * @param bytes at least twelve random bytes
 */
export function randomName(bytes: Uint8Array): string {
  const tail = Array.from(bytes.subarray(0, LENGTH), (byte) => LETTERS.charAt(byte % LETTERS.length));
  return `b${tail.join('')}`;
}

/** AWS tags only allow letters, digits, spaces, and `_ . : / = + - @`, with at most 256 characters. */
export const tagValue = (text: string): string => text.replace(/[^\p{L}\p{N} _.:/=+\-@]/gu, '-').slice(0, 256);
