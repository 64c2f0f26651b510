/**
 * Finds out whether a stack exists. Companies often let people assume the roles of the CDK and nothing else, and a stack
 * can be in another account that trusts theirs. `cdk destroy` works in both cases, so the lookup can use its role too.
 */
import { userInfo } from 'node:os';
import { CloudFormationClient } from '@aws-sdk/client-cloudformation';
import { AssumeRoleCommand, type Tag } from '@aws-sdk/client-sts';
import { deniedAction } from '@synkti/aws/failure';
import { type Session, userClientOptions } from '@synkti/client';
import type { Identity } from '@synkti/client/doctor';
import { findStack } from '@synkti/client/stacks';
import type { StackFile } from '@synkti/rehearsal/app';

export interface Caller extends Identity {
  readonly session: Session;
}

/** Returns null if neither the caller nor the CDK's role may look. That must never count as a stack that is gone. */
export async function stackExists(caller: Caller, stack: StackFile): Promise<boolean | null> {
  const existsFor = async (client: CloudFormationClient): Promise<boolean> =>
    (await findStack(client, stack.name)) !== null;
  // The caller's own credentials would find a stack of the same name in the wrong account.
  if ((stack.account ?? caller.account) === caller.account) {
    const exists = await existsFor(await caller.session.client('cloudformation', stack.region)).catch(nullIfDenied);
    if (exists !== null) return exists;
  }
  // Each lookup assumes the role again, because a deletion can outlast its keys.
  const client = await clientOfDeployRole(caller, stack).catch(nullIfDenied);
  if (client === null) return null;
  return existsFor(client)
    .catch(nullIfDenied)
    .finally(() => client.destroy());
}

function nullIfDenied(error: unknown): null {
  if (deniedAction(error) === null) throw error;
  return null;
}

/** A trust policy can require an external ID, tags, or a session's name, so the request has the same ones as the CDK's. */
async function clientOfDeployRole(
  { session, account, arn }: Caller,
  { deployRole, region, account: own }: StackFile,
): Promise<CloudFormationClient | null> {
  if (deployRole === undefined) return null;
  const values: Readonly<Record<string, string | undefined>> = {
    Partition: arn.split(':')[1],
    AccountId: own ?? account,
    Region: region,
  };
  const command = new AssumeRoleCommand({
    RoleArn: deployRole.arn.replace(/\$\{AWS::(\w+)\}/g, (whole, name: string) => values[name] ?? whole),
    RoleSessionName: process.env.CDK_ROLE_SESSION_NAME || `aws-cdk-${userName()}`,
    ExternalId: deployRole.externalId,
    ...deployRole.options,
    TransitiveTagKeys: (deployRole.options?.Tags as Tag[] | undefined)?.flatMap(({ Key }) => Key ?? []),
  });
  const { Credentials } = await (await session.client('sts', region)).send(command);
  const { AccessKeyId = '', SecretAccessKey = '', SessionToken = '' } = Credentials ?? {};
  const keys = { accessKeyId: AccessKeyId, secretAccessKey: SecretAccessKey, sessionToken: SessionToken };
  return new CloudFormationClient(userClientOptions({ region, endpoint: session.endpoint, profile: null, keys }));
}

function userName(): string {
  try {
    return userInfo().username.replace(/[^\w+=,.@-]/g, '@');
  } catch {
    // The user of a container need not have an entry in /etc/passwd.
    return 'noname';
  }
}
