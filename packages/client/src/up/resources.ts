/** Checks that the buckets, policies, and secrets of `synkti up` exist, before a deployment or a task fails without them. */
import { GetPolicyCommand } from '@aws-sdk/client-iam';
import { GetBucketEncryptionCommand } from '@aws-sdk/client-s3';
import { classify } from '@synkti/aws/errors';
import { bucketRegionIn } from '@synkti/aws/transfer';
import { setSecretCommand } from '@synkti/core/tasks/cluster-secrets';
import { UserError } from '@synkti/core/text/user-error';
import type { Session } from '../account/session.ts';
import { stateOf } from '../cluster/secrets.ts';
import type { UpPlan } from './plan.ts';
import { upCommand } from './settings.ts';
import { bucketsOf, NO_TEAM_SETTINGS } from './team-settings.ts';

const ROLES = 'the roles TaskRole and NodeRole, whose ARNs the deployment prints';

/**
 * Checks that the buckets, policies, and secrets exist. Returns notes for the plan. Buckets and policies are checked
 * only when they are added, so that a deleted bucket blocks no other change. Secrets are always checked, because every
 * task fails without them.
 *
 * @throws UserError
 */
export async function checkResources(session: Session, cluster: string, plan: UpPlan): Promise<string[]> {
  const { action, before, after } = plan;
  const known = (action !== 'create' && before) || NO_TEAM_SETTINGS;
  const { permissionsBoundary: boundary } = after;
  const isNewBoundary =
    boundary && ![plan.bootstrapBoundary, action !== 'create' && before?.permissionsBoundary].includes(boundary);
  const notes = await Promise.all([
    ...bucketsOf(after).map((name) => (bucketsOf(known).includes(name) ? [] : checkBucket(session, name))),
    ...after.policies.map((arn) => (known.policies.includes(arn) ? [] : checkPolicy(session, arn))),
    isNewBoundary ? checkPolicy(session, boundary) : [],
    checkSecrets(session, cluster, after.secrets, known.secrets),
  ]);
  return notes.flat();
}

/**
 * Returns notes if a bucket has its own KMS key, is in another Region, or cannot be checked.
 * @throws UserError if it does not exist
 */
async function checkBucket(session: Session, Bucket: string, region?: string): Promise<string[]> {
  try {
    const s3 = await session.client('s3', region);
    const { ServerSideEncryptionConfiguration: encryption } = await s3.send(new GetBucketEncryptionCommand({ Bucket }));
    const key = encryption?.Rules?.[0]?.ApplyServerSideEncryptionByDefault?.KMSMasterKeyID;
    if (!key || key.endsWith('alias/aws/s3')) return [];
    return [
      `The bucket ${Bucket} is encrypted with the KMS key ${key}. If that key belongs to another account or does not have the default key policy, its policy must allow ${ROLES}.`,
    ];
  } catch (error) {
    const actual = bucketRegionIn(error);
    if (region === undefined && actual !== null && actual !== session.region) {
      const note = `The bucket ${Bucket} is in ${actual}. AWS charges for data transfer between Regions.`;
      return [note, ...(await checkBucket(session, Bucket, actual))];
    }
    const { code } = classify(error);
    if (code === 'NoSuchBucket') {
      throw new UserError(
        `The bucket ${Bucket} does not exist. Check its name, or create it:\n  aws s3 mb s3://${Bucket} --region ${session.region}`,
      );
    }
    return [
      `Synkti could not check the bucket ${Bucket} (${code}). Make sure that its name is right. If it belongs to another account, its bucket policy must allow ${ROLES}.`,
    ];
  }
}

/** Returns a note if a managed policy cannot be checked. @throws UserError if it does not exist */
async function checkPolicy(session: Session, PolicyArn: string): Promise<string[]> {
  try {
    await (await session.client('iam')).send(new GetPolicyCommand({ PolicyArn }));
    return [];
  } catch (error) {
    const { code } = classify(error);
    if (!code.startsWith('NoSuchEntity')) return [`Synkti could not check the policy ${PolicyArn} (${code}).`];
    const advice =
      session.endpoint === null
        ? 'Copy its ARN from the IAM console.'
        : "An emulator contains only a few of AWS's policies, such as AmazonS3FullAccess.";
    throw new UserError(`The policy ${PolicyArn} does not exist. ${advice}`);
  }
}

/** Checks that each secret has a value. It never has notes to return. @throws UserError */
async function checkSecrets(
  session: Session,
  cluster: string,
  names: readonly string[],
  deployed: readonly string[],
): Promise<[]> {
  const missing: string[] = [];
  for (const name of names) {
    if ((await stateOf({ client: await session.client('secrets'), cluster }, name)) !== 'set') missing.push(name);
  }
  if (missing.length === 0) return [];
  const secrets = names.filter((name) => !missing.includes(name));
  throw new UserError(
    [
      `The cluster "${cluster}" has no value for ${missing.join(', ')} in ${session.region}. Store it, and then run this command again:`,
      ...missing.map((name) => `  ${setSecretCommand(cluster, name)}`),
      ...(missing.some((name) => deployed.includes(name))
        ? ['If your tasks no longer need it, run:', `  ${upCommand(cluster, { secrets })}`]
        : []),
    ].join('\n'),
  );
}
