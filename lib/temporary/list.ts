/** Lists the temporary clusters of all users in a Region. */
import { classify } from '@synkti/aws/errors';
import { listStacks, outputsOf, stageOf, tagsOf } from '@synkti/client/stacks';
import { type Aws, openAws } from './aws.ts';
import { type Renewal, readLease } from './lease.ts';
import { TAG_TEMPORARY } from './names.ts';
import { type AwsOptions, checkAws } from './options-aws.ts';
import { OUTPUT } from './synth.ts';
import type { TemporaryClusterSummary } from './types.ts';

/** Returns the oldest clusters first. @throws TemporaryClusterError */
export async function listTemporaryClusters(options: AwsOptions = {}): Promise<TemporaryClusterSummary[]> {
  checkAws(options);
  const aws = await openAws(options);
  try {
    const found: TemporaryClusterSummary[] = [];
    for (const stack of await listStacks(aws.cloudformation)) {
      if (tagsOf(stack)[TAG_TEMPORARY] !== 'true' || stageOf(stack.StackStatus) === 'deleted') continue;
      const renewal = await leaseOf(aws, outputsOf(stack)[OUTPUT.bucket]);
      found.push({
        stackName: stack.StackName ?? '',
        stackId: stack.StackId ?? '',
        status: stack.StackStatus ?? '',
        createdAt: stack.CreationTime ?? new Date(0),
        owner: renewal?.owner ?? null,
        renewedAt: renewal?.at ?? null,
      });
    }
    return found.sort((a, b) => a.createdAt.getTime() - b.createdAt.getTime() || (a.stackId < b.stackId ? -1 : 1));
  } catch (error) {
    throw aws.explain(error);
  } finally {
    aws.close();
  }
}

/** A stack has no lease while CloudFormation creates or deletes it. */
async function leaseOf(aws: Aws, bucket: string | undefined): Promise<Renewal | null> {
  if (bucket === undefined) return null;
  try {
    return await readLease(aws, bucket);
  } catch (error) {
    const { kind, code } = classify(error);
    if (kind === 'not-found' || code === 'NoSuchBucket' || code === 'AccessDenied') return null;
    throw error;
  }
}
