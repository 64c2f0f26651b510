/** A session whose clients are ready, and whose errors are those of the library. */
import { GetCallerIdentityCommand } from '@aws-sdk/client-sts';
import { type Failure, failureOf } from '@synkti/aws/failure';
import { type Clients, openSession, type Session } from '@synkti/client';
import { CreationFailure } from '@synkti/client/stacks';
import { messageOf } from '@synkti/core/text/error-message';
import { TemporaryClusterError, type TemporaryClusterErrorCode } from './error.ts';
import type { AwsOptions } from './options-aws.ts';

const SERVICES = ['cloudformation', 'ec2', 'elbv2', 's3', 'ssm', 'sts'] as const;

export interface Aws extends Pick<Session, 'region' | 'endpoint' | 'close'>, Pick<Clients, (typeof SERVICES)[number]> {
  /** Converts an error into one sentence for the user. */
  explain(error: unknown): TemporaryClusterError;
}

export interface Caller {
  readonly account: string;
  readonly arn: string;
  /** `aws`, `aws-cn`, `aws-us-gov`. */
  readonly partition: string;
}

/** Does not call AWS. @throws TemporaryClusterError OPTION */
export async function openAws(options: AwsOptions): Promise<Aws> {
  const session = await openSession(options, process.env, { byProgram: true }).catch((error: unknown) => {
    throw new TemporaryClusterError('OPTION', messageOf(error), error);
  });
  const clients = await Promise.all(SERVICES.map(async (name) => [name, await session.client(name)] as const));
  return {
    ...(Object.fromEntries(clients) as unknown as Pick<Clients, (typeof SERVICES)[number]>),
    region: session.region,
    endpoint: session.endpoint,
    explain: (error) => explain(error, session),
    close: session.close,
  };
}

/** @throws errors of the SDK */
export async function whoCalls(aws: Aws, signal: AbortSignal): Promise<Caller> {
  const answer = await aws.sts.send(new GetCallerIdentityCommand({}), { abortSignal: signal });
  const arn = answer.Arn ?? '';
  return { account: answer.Account ?? '', arn, partition: arn.split(':')[1] ?? 'aws' };
}

function explain(error: unknown, session: Session): TemporaryClusterError {
  if (error instanceof TemporaryClusterError) return error;
  if (error instanceof CreationFailure) return new TemporaryClusterError('STACK_FAILED', error.message);
  const kind = failureOf(error, session)?.kind;
  return new TemporaryClusterError((kind && CODES[kind]) ?? 'AWS', session.explain(error).message, error);
}

const CODES: Readonly<Partial<Record<Failure['kind'], TemporaryClusterErrorCode>>> = {
  credentials: 'CREDENTIALS',
  denied: 'DENIED',
};
