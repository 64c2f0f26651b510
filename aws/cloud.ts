import { CloudWatchClient } from '@aws-sdk/client-cloudwatch';
import {
  DeregisterTargetsCommand,
  DescribeTargetHealthCommand,
  ElasticLoadBalancingV2Client,
  RegisterTargetsCommand,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import type { S3Client } from '@aws-sdk/client-s3';
import { GetParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { AssumeRoleCommand, STSClient } from '@aws-sdk/client-sts';
import { type CallOf, type CloudCalls, lockKey, type NodeCalls } from '@synkti/core/cloud/calls';
import { RELEASE_KEY } from '@synkti/core/release/record';
import { countedSpec, withDeregistrationDelay } from '@synkti/core/spec/spec';
import { MIB } from '@synkti/core/units';
import { readAlarms } from './alarms.ts';
import { callerOf, type Handlers, within } from './calls.ts';
import { type ClientConfig, type Credentials, clientOptions, clientPool } from './client.ts';
import { ec2Calls, ec2Client } from './ec2.ts';
import { listingDigest } from './listing-digest.ts';
import { startFunction } from './post.ts';
import { regional } from './regions.ts';
import { putText, readText, s3Calls, s3Client } from './s3.ts';
import { secretReader } from './secrets.ts';
import { readErrors } from './server-errors.ts';
import { countMessages, sqsClient } from './sqs.ts';

/** A request for a custom resource cannot be larger, so no stored variables are. */
const MAX_OBJECT_BYTES = 2 * MIB;

export type Cloud = ReturnType<typeof createCloud>;

const MAX_LOCK_BYTES = 4_096;

/**
 * Makes the calls that core/cloud/calls.ts defines.
 *
 * @param helper name of the function that handles `requestNode`; null: there is none
 * @param deregistrationDelayMs completes each spec that lacks this value
 */
export function createCloud(
  config: ClientConfig,
  helper: string | null = null,
  deregistrationDelayMs: number | null = null,
) {
  const { calls, elbv2, s3, lazy, close } = sharedCalls(config);
  const sqs = regional(config, lazy, sqsClient);
  const cloudwatch = lazy(() => new CloudWatchClient(clientOptions(config, 2)));
  const secrets = { node: secretReader(config, lazy, 'node'), tasks: secretReader(config, lazy, 'tasks') };
  return {
    call: callerOf<NodeCalls>({
      ...calls,
      ...lockCalls(s3),
      readSpec: async (call, options) =>
        withDeregistrationDelay(await calls.readSpec(call, options), deregistrationDelayMs),
      writeRelease: ({ bucket, body, etag }, options) => putText(s3(), bucket, RELEASE_KEY, body, etag, options),
      async readTargetHealth(call, options) {
        const answer = await elbv2().send(new DescribeTargetHealthCommand(targetOf(call)), options);
        const { State, Reason, Description } = answer.TargetHealthDescriptions?.[0]?.TargetHealth ?? {};
        return { state: State ?? 'initial', reason: Reason ?? null, description: Description ?? null };
      },
      readAlarms: ({ names }, options) => readAlarms(cloudwatch(), names, options),
      readErrors: (call, options) => readErrors({ cloudwatch: cloudwatch(), elbv2 }, call, options),
      async requestNode({ slot }, { abortSignal }) {
        if (helper === null) throw new Error('SYNKTI_INTERRUPTION_FUNCTION is not set');
        return startFunction(config, helper, { slot }, abortSignal);
      },
    }),
    listingDigest: (urls: readonly string[]) => listingDigest(s3(), urls),
    /**
     * Reads the text of a secret. Controllers cannot request this call, because they do not need keys.
     *
     * @param reserved if the secret is for a task: the secrets that it must not get
     */
    readSecret: (id: string, timeoutMs: number, reserved?: readonly string[]) =>
      within(timeoutMs, (signal) => secrets[reserved === undefined ? 'node' : 'tasks'](id, reserved ?? [], signal)),
    /** Returns null if the object does not exist. */
    readObject: (bucket: string, key: string, timeoutMs: number) =>
      within(timeoutMs, (abortSignal) => readText(s3(), bucket, key, MAX_OBJECT_BYTES, { abortSignal })),
    countMessages: (queueUrl: string, timeoutMs: number) =>
      within(timeoutMs, (signal) => countMessages(sqs, queueUrl, signal)),
    /** Returns temporary credentials of a role, for a workload. */
    assumeRole: (roleArn: string, session: string, timeoutMs: number) =>
      within(timeoutMs, (signal) => assumeRole(config, roleArn, session, signal)),
    close,
  };
}

/** The calls of nodes and fallback functions, and their clients. */
export function sharedCalls(config: ClientConfig) {
  const { lazy, close } = clientPool();
  const ec2 = lazy(() => ec2Client(config));
  const elbv2 = lazy(() => new ElasticLoadBalancingV2Client(clientOptions(config, 2)));
  const s3 = lazy(() => s3Client(config));
  const ssm = lazy(() => new SSMClient(clientOptions(config, 2)));
  const calls: Handlers<CloudCalls> = {
    ...ec2Calls(ec2),
    ...s3Calls(s3),
    async registerTarget(call, options) {
      await elbv2().send(new RegisterTargetsCommand(targetOf(call)), options);
      return null;
    },
    async deregisterTarget(call, options) {
      await elbv2().send(new DeregisterTargetsCommand(targetOf(call)), options);
      return null;
    },
    async readSpec({ parameter }, options) {
      const command = new GetParameterCommand({ Name: parameter, WithDecryption: true });
      const { Parameter } = await ssm().send(command, options);
      return countedSpec(Parameter?.Value ?? '', Parameter?.Version ?? 0, Parameter?.LastModifiedDate?.getTime());
    },
  };
  return { calls, ec2, elbv2, s3, ssm, lazy, close };
}

const targetOf = ({ targetGroupArn, instanceId, port }: Omit<CallOf<CloudCalls, 'registerTarget'>, 'op'>) => ({
  TargetGroupArn: targetGroupArn,
  Targets: [{ Id: instanceId, Port: port }],
});

interface RoleSession extends Required<Omit<Credentials, 'expiration'>> {
  readonly expiresMs: number;
}

/** Returns credentials of a role that are valid for one hour. */
async function assumeRole(
  config: ClientConfig,
  roleArn: string,
  session: string,
  signal: AbortSignal,
): Promise<RoleSession> {
  const client = new STSClient(clientOptions(config, 2));
  try {
    const input = { RoleArn: roleArn, RoleSessionName: session };
    const { Credentials } = await client.send(new AssumeRoleCommand(input), { abortSignal: signal });
    const { AccessKeyId, SecretAccessKey, SessionToken, Expiration } = Credentials ?? {};
    if (!AccessKeyId || !SecretAccessKey || !SessionToken || Expiration === undefined) {
      throw new Error('The response of STS has no credentials');
    }
    return {
      accessKeyId: AccessKeyId,
      secretAccessKey: SecretAccessKey,
      sessionToken: SessionToken,
      expiresMs: Expiration.getTime(),
    };
  } finally {
    client.destroy();
  }
}

/** Calls for the locks of singletons, in the cluster's bucket: see core/node/replicas/singleton-lock.ts. */
const lockCalls = (client: () => S3Client): Pick<Handlers<NodeCalls>, 'readLock' | 'writeLock'> => ({
  readLock: ({ bucket, workload }, options) => readText(client(), bucket, lockKey(workload), MAX_LOCK_BYTES, options),
  writeLock: ({ bucket, workload, body, etag }, options) =>
    putText(client(), bucket, lockKey(workload), body, etag, options),
});
