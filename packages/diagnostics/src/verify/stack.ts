/** Creates the stack of a run, and removes the resources of all runs. */

import { DescribeStackResourcesCommand, type Stack } from '@aws-sdk/client-cloudformation';
import { TerminateInstancesCommand } from '@aws-sdk/client-ec2';
import { DeleteObjectsCommand } from '@aws-sdk/client-s3';
import { DeleteParameterCommand } from '@aws-sdk/client-ssm';
import { describeInstances } from '@synkti/aws/describe';
import { classify } from '@synkti/aws/errors';
import { AwsFailure } from '@synkti/aws/explain';
import { callOf } from '@synkti/aws/failed-call';
import { deniedSentence } from '@synkti/aws/failure';
import { pause } from '@synkti/aws/pause';
import { listPage } from '@synkti/aws/s3';
import type { Session } from '@synkti/client';
import {
  awaitCreation,
  CreationFailure,
  findStack,
  type Outputs,
  startCreation,
  startDeletion,
  tagsOf,
} from '@synkti/client/stacks';
import { countText } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { type Pace, Stopped } from './lab.ts';
import { PARAMETER, STACK, TAG } from './template.ts';

const CREATE_MS = 20 * 60_000;
const CLEAN_UP_MS = 30 * 60_000;
/** Deletions that may fail, each followed by a pause of {@link AFTER_FAILURE} polls. */
const MAX_FAILURES = 10;
const AFTER_FAILURE = 10;

/** @throws UserError for a stack of this name without this command's tag */
export async function findOwnStack(session: Session): Promise<Stack | null> {
  const stack = await findStack(await session.client('cloudformation'), STACK);
  if (stack === null || TAG in tagsOf(stack)) return stack;
  throw new UserError(
    `The stack ${STACK} in ${session.region} was not created by this command. Delete or rename it, or use another --region.`,
  );
}

/** The outputs of the new stack. @throws Stopped, UserError, AwsFailure */
export async function createStack(
  session: Session,
  template: object,
  run: string,
  signal: AbortSignal,
): Promise<Outputs> {
  const cloudformation = await session.client('cloudformation');
  const id = await startCreation(cloudformation, {
    name: STACK,
    template: { TemplateBody: JSON.stringify(template) },
    attempt: { Key: TAG, Value: run },
  });
  const limit = AbortSignal.timeout(CREATE_MS);
  return awaitCreation(cloudformation, id, AbortSignal.any([signal, limit])).catch((error: unknown) => {
    if (signal.aborted) throw new Stopped();
    if (limit.aborted) throw new AwsFailure('CloudFormation did not create the stack in 20 min.');
    if (!(error instanceof CreationFailure)) throw error;
    const denied = deniedSentence(Object.assign(new Error(error.reason), { name: 'AccessDenied' }), null);
    throw denied === null ? error : new UserError(withCommand(denied));
  });
}

export const withCommand = (denied: string): string =>
  `${denied} To print all permissions that the command needs, run:\n  synkti verify-aws --permissions`;

/**
 * Removes the stack, its instances and its objects. Idempotent, and also for runs that were killed.
 *
 * The stack's security group cannot be deleted while an instance uses it. So if a read does not show an instance yet,
 * the deletion fails, and the next round finds it.
 *
 * @throws AwsFailure if resources are left
 */
export async function cleanUp(session: Session, pace: Pace): Promise<void> {
  const never = new AbortController().signal;
  const began = performance.now();
  let failures = 0;
  for (let round = 0; ; round++) {
    const state = await cleanUpStep(session).catch((error: unknown) => {
      // The next round repeats calls without a response.
      if (callOf(error) === null || !['unknown', 'throttle'].includes(classify(error).kind)) throw error;
      return { left: classify(error).message, hasFailed: false };
    });
    const tookMs = performance.now() - began;
    // A read may not show a new instance for some time.
    if (state === null && (round === 0 || tookMs > pace.lagMs)) return;
    if (state?.hasFailed === true) failures++;
    if (state !== null && (tookMs > CLEAN_UP_MS || failures > MAX_FAILURES)) {
      throw new AwsFailure(
        `Something is left in ${session.region} (${state.left}). To remove it, run:\n  synkti verify-aws --clean-up`,
      );
    }
    await pause(state?.hasFailed === true ? pace.pollMs * AFTER_FAILURE : pace.pollMs, never);
  }
}

/** Null: nothing is left. */
async function cleanUpStep(session: Session): Promise<{ readonly left: string; readonly hasFailed: boolean } | null> {
  const [cloudformation, ssm] = await Promise.all([session.client('cloudformation'), session.client('ssm')]);
  await ssm.send(new DeleteParameterCommand({ Name: PARAMETER })).catch((error: unknown) => {
    if (classify(error).code !== 'ParameterNotFound') throw error;
  });
  const instances = await terminateAll(session);
  const stack = await findOwnStack(session);
  if (instances > 0) return { left: `${countText(instances, 'instance')} still running`, hasFailed: false };
  if (stack === null) return null;
  const { StackStatus: status = '', StackStatusReason: reason = 'no reason given' } = stack;
  if (!status.endsWith('_IN_PROGRESS') || status === 'CREATE_IN_PROGRESS') {
    await emptyBucket(session);
    await startDeletion(cloudformation, STACK);
  }
  return { left: `${STACK}: ${status}, ${reason}`, hasFailed: status === 'DELETE_FAILED' };
}

/** The number of instances that have not terminated yet. */
async function terminateAll(session: Session): Promise<number> {
  const ec2 = await session.client('ec2');
  const Filters = [
    { Name: 'tag-key', Values: [TAG] },
    { Name: 'instance-state-name', Values: ['pending', 'running', 'shutting-down', 'stopping', 'stopped'] },
  ];
  const found = await describeInstances(ec2, { Filters });
  const alive = found.flatMap(({ InstanceId, State }) =>
    InstanceId === undefined || State?.Name === 'shutting-down' ? [] : [InstanceId],
  );
  if (alive.length > 0) {
    await ec2.send(new TerminateInstancesCommand({ InstanceIds: alive })).catch((error: unknown) => {
      // Reads disagree about a new instance. The next round tries again.
      if (classify(error).code !== 'InvalidInstanceID.NotFound') throw error;
    });
  }
  return found.length;
}

/**
 * CloudFormation deletes only empty buckets. After many failed deletions, the events that we read may not include the
 * creation of the bucket, so ask for the resources.
 */
async function emptyBucket(session: Session): Promise<void> {
  const cloudformation = await session.client('cloudformation');
  const { StackResources = [] } = await cloudformation.send(new DescribeStackResourcesCommand({ StackName: STACK }));
  const Bucket = StackResources.find(
    ({ ResourceType, ResourceStatus = '' }) =>
      ResourceType === 'AWS::S3::Bucket' && ['CREATE_COMPLETE', 'DELETE_FAILED'].includes(ResourceStatus),
  )?.PhysicalResourceId;
  if (Bucket === undefined) return;
  const s3 = await session.client('s3');
  const Objects = (await listPage(s3, { Bucket })).objects.map(({ key }) => ({ Key: key }));
  if (Objects.length > 0) await s3.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects } }));
}
