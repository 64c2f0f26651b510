/**
 * A session with AWS or with a rehearsal. It creates SDK clients when they are first needed.
 *
 * It finds credentials in the same order as the AWS CLI: `--profile`, keys in the environment, AWS_PROFILE or the
 * default profile, a web identity token, the role of the container or the instance. For the endpoint of a rehearsal, it
 * uses the rehearsal's keys.
 */
import type { CloudFormationClient } from '@aws-sdk/client-cloudformation';
import type { CloudWatchClient } from '@aws-sdk/client-cloudwatch';
import type { CloudWatchLogsClient } from '@aws-sdk/client-cloudwatch-logs';
import type { EC2Client } from '@aws-sdk/client-ec2';
import type { ElasticLoadBalancingV2Client } from '@aws-sdk/client-elastic-load-balancing-v2';
import type { IAMClient } from '@aws-sdk/client-iam';
import type { S3Client } from '@aws-sdk/client-s3';
import type { SecretsManagerClient } from '@aws-sdk/client-secrets-manager';
import type { ServiceQuotasClient } from '@aws-sdk/client-service-quotas';
import type { SSMClient } from '@aws-sdk/client-ssm';
import type { STSClient, STSClientConfig } from '@aws-sdk/client-sts';
import { explain } from '@synkti/aws/explain';
import { type CallMade, watchCalls } from '@synkti/aws/failed-call';
import { USER_RETRIES } from '@synkti/aws/retry';
import { isLoopback } from '@synkti/core/loopback';
import { suggestion } from '@synkti/core/text/nearest';
import { UserError } from '@synkti/core/text/user-error';
import type { LocalConnection, LocalOptions } from '../local/connect.ts';
import { explainLocally } from '../local/ended.ts';
import { LOCAL_CLUSTER, LOCAL_REGION } from '../local/place.ts';
import { readSettingFiles, regionConflict } from './region.ts';
import { keysFor, type UserAccess, userClientOptions, userS3Options } from './user-client.ts';

/** Access options of the CLI, the library, and the environment. */
export interface Access {
  readonly profile?: string;
  readonly region?: string;
  readonly endpoint?: string;
  /** True for the cluster on this machine. The user's settings for AWS then have no effect. */
  readonly local?: boolean;
}

/** Asks the user for the current code of an MFA device, until the signal ends the question. */
export type CodePrompt = (device: string, signal: AbortSignal) => Promise<string>;

interface SessionOptions extends LocalOptions {
  /** Messages name options as `the option profile` for programs, and as `--profile` otherwise. */
  readonly byProgram?: boolean;
  /** Without it, a profile with MFA fails at the first call. */
  readonly askForCode?: CodePrompt | undefined;
}

export interface Clients {
  readonly cloudformation: CloudFormationClient;
  readonly cloudwatch: CloudWatchClient;
  readonly ec2: EC2Client;
  readonly elbv2: ElasticLoadBalancingV2Client;
  readonly iam: IAMClient;
  readonly logs: CloudWatchLogsClient;
  readonly quotas: ServiceQuotasClient;
  readonly s3: S3Client;
  readonly secrets: SecretsManagerClient;
  readonly ssm: SSMClient;
  readonly sts: STSClient;
}

export interface Session {
  /** It changes when the session finds the cluster of a rehearsal in another Region. */
  region: string;
  /** Null: the default AWS endpoints. */
  readonly endpoint: string | null;
  /** Null: no profile is set. */
  readonly profile: string | null;
  /** Says that the Region is one of two that the user's settings name. Absent or null: it is the only one. */
  readonly regionNote?: string | null;
  /** This is set if the session is with the local cluster. */
  readonly local?: LocalConnection | undefined;
  /** Returns the same client on every call. It is for the session's Region, unless another one is given. */
  client<K extends keyof Clients>(name: K, region?: string): Promise<Clients[K]>;
  /** The calls so far, at most {@link MAX_CALLS}. */
  readonly calls: readonly CallMade[];
  /** Milliseconds by which this machine's clock is ahead of AWS, accurate to one second. Null: no response yet. */
  clockAheadMs(): number | null;
  /** Converts an SDK error into one sentence for the user. */
  explain(error: unknown): Error;
  close(): void;
}

const MAX_CALLS = 10_000;

/** Imports each SDK client on first use, so that help texts load none. */
const MAKERS: { readonly [K in keyof Clients]: (options: ClientOptions) => Promise<Clients[K]> } = {
  cloudformation: async (o) => new (await import('@aws-sdk/client-cloudformation')).CloudFormationClient(o),
  cloudwatch: async (o) => new (await import('@aws-sdk/client-cloudwatch')).CloudWatchClient(o),
  ec2: async (o) => new (await import('@aws-sdk/client-ec2')).EC2Client(o),
  elbv2: async (o) => new (await import('@aws-sdk/client-elastic-load-balancing-v2')).ElasticLoadBalancingV2Client(o),
  iam: async (o) => new (await import('@aws-sdk/client-iam')).IAMClient(o),
  logs: async (o) => new (await import('@aws-sdk/client-cloudwatch-logs')).CloudWatchLogsClient(o),
  quotas: async (o) => new (await import('@aws-sdk/client-service-quotas')).ServiceQuotasClient(o),
  async s3(o) {
    const { PersistentS3Client } = await import('@synkti/aws/persistent-s3');
    return new PersistentS3Client({ ...o, ...userS3Options({ endpoint: o.endpoint ?? null }) }, USER_RETRIES);
  },
  secrets: async (o) => new (await import('@aws-sdk/client-secrets-manager')).SecretsManagerClient(o),
  ssm: async (o) => new (await import('@aws-sdk/client-ssm')).SSMClient(o),
  sts: async (o) => new (await import('@aws-sdk/client-sts')).STSClient(o),
};

/** Prefixes of IAM actions. Absent: the name of the client. */
const IAM_PREFIX: Readonly<Partial<Record<keyof Clients, string>>> = {
  elbv2: 'elasticloadbalancing',
  quotas: 'servicequotas',
  secrets: 'secretsmanager',
};

type ClientOptions = Omit<ReturnType<typeof userClientOptions>, 'credentials'> & Pick<STSClientConfig, 'credentials'>;

/**
 * Opens a session without any call.
 *
 * @throws UserError
 */
export async function openSession(
  access: Access,
  env: NodeJS.ProcessEnv = process.env,
  { byProgram = false, askForCode, ...localOptions }: SessionOptions = {},
): Promise<Session> {
  const local = access.local === true ? await connectToLocal(access, localOptions, byProgram) : undefined;
  const target = local ? { endpoint: local.endpoint, region: LOCAL_REGION } : access;
  const resolved = { ...(await resolve(target, local ? {} : env, byProgram)), byProgram };
  // The SDK asks again shortly before the keys expire, and once more afterwards. Only the last question stays open.
  let question: AbortController | undefined;
  const mfaCodeProvider =
    askForCode &&
    ((device: string): Promise<string> => {
      question?.abort();
      question = new AbortController();
      return askForCode(device, question.signal);
    });
  const options = { ...userClientOptions(resolved), ...(mfaCodeProvider && { mfaCodeProvider }) };
  let first: Promise<Clients[keyof Clients]> | undefined;
  /** All clients use the credentials of the first one, because an MFA code works only once. */
  const make = async <K extends keyof Clients>(name: K, region: string): Promise<Clients[K]> =>
    MAKERS[name]({ ...options, region, ...(first && { credentials: (await first).config.credentials }) });
  const calls: CallMade[] = [];
  let clockAheadMs: number | null = null;
  const clients = new Map<string, Promise<Clients[keyof Clients]>>();
  const made: Clients[keyof Clients][] = [];
  return {
    region: resolved.region,
    endpoint: resolved.endpoint,
    profile: resolved.profile,
    regionNote: resolved.regionNote,
    local,
    client<K extends keyof Clients>(name: K, region = resolved.region): Promise<Clients[K]> {
      let client = clients.get(`${name} ${region}`) as Promise<Clients[K]> | undefined;
      if (client === undefined) {
        client = make(name, region).then((one) => {
          watchCalls(one, IAM_PREFIX[name] ?? name, (call) => {
            if (calls.length < MAX_CALLS) calls.push(call);
          });
          watchClock(one, (aheadMs) => {
            clockAheadMs = aheadMs;
          });
          made.push(one);
          return one;
        });
        first ??= client;
        clients.set(`${name} ${region}`, client);
      }
      return client;
    },
    calls,
    clockAheadMs: () => clockAheadMs,
    explain: (error) => (local ? explainLocally(error, resolved, local.isOpen()) : explain(error, resolved)),
    close: () => {
      question?.abort();
      local?.close();
      for (const client of made) client.destroy();
    },
  };
}

/** @throws UserError */
async function connectToLocal(access: Access, options: LocalOptions, byProgram: boolean): Promise<LocalConnection> {
  refuseBesideLocal(access, byProgram);
  return (await import('../local/connect.ts')).openLocal(options);
}

/** @throws UserError if an option selects another cluster than the local one */
export function refuseBesideLocal(access: Access & { readonly cluster?: string }, byProgram = false): void {
  const given = { ...access, cluster: access.cluster === LOCAL_CLUSTER ? undefined : access.cluster };
  const other = (['cluster', 'endpoint', 'profile', 'region'] as const).find((name) => given[name] !== undefined);
  if (other === undefined) return;
  const dashes = byProgram ? '' : '--';
  throw new UserError(
    `${dashes}local selects the cluster on this machine, so ${dashes}${other} does not apply. Leave out one of them.`,
  );
}

async function resolve(
  access: Access,
  env: NodeJS.ProcessEnv,
  byProgram: boolean,
): Promise<UserAccess & Pick<Required<Session>, 'regionNote'>> {
  const address = access.endpoint ?? (env.AWS_ENDPOINT_URL || undefined);
  const endpoint =
    address === undefined
      ? null
      : readEndpoint(address, access.endpoint === undefined ? 'AWS_ENDPOINT_URL' : '--endpoint');
  const local = endpoint !== null && isLoopback(endpoint);
  const profile = access.profile ?? (env.AWS_PROFILE || undefined) ?? null;
  const keys = await keysFor(endpoint, access, env);
  const files = await readSettingFiles();
  const { configFile, credentialsFile } = files;
  const known = { ...configFile, ...credentialsFile };
  // For programs, the first call reports a missing profile with the error code for credentials.
  if (!byProgram && profile !== null && keys === null && known[profile] === undefined) {
    const source = access.profile === undefined ? ' (from AWS_PROFILE)' : '';
    const names = Object.keys(known).filter((name) => !name.includes('.'));
    throw new UserError(
      `Profile "${profile}"${source} not found in ~/.aws/config or ~/.aws/credentials.${suggestion(profile, names)}`,
    );
  }
  const inEnv = env.AWS_REGION ? 'AWS_REGION' : 'AWS_DEFAULT_REGION';
  const own = profile ?? 'default';
  const region =
    access.region !== undefined
      ? readRegion(access.region, '--region')
      : env[inEnv]
        ? readRegion(env[inEnv] ?? '', inEnv)
        : (configFile[own]?.region ?? credentialsFile[own]?.region ?? (local ? 'us-east-1' : null));
  if (region === null) {
    const option = byProgram ? 'Set the option region' : 'Use --region, for example --region eu-central-1';
    throw new UserError(`No Region is set. ${option}, set AWS_REGION, or run: aws configure.`);
  }
  const regionNote = access.region !== undefined || env[inEnv] ? null : regionConflict(files, own);
  return { region, endpoint, profile, keys, regionNote };
}

/** @throws UserError */
export function readEndpoint(text: string, source: string): string {
  let url: URL;
  try {
    url = new URL(text);
  } catch {
    throw new UserError(`${source} requires a URL such as http://127.0.0.1:4566, not "${text.slice(0, 100)}".`);
  }
  if (url.protocol !== 'http:' && url.protocol !== 'https:') {
    throw new UserError(`${source} requires a URL with http:// or https://, not "${text.slice(0, 100)}".`);
  }
  return text.replace(/\/+$/, '');
}

/** `us-east-1`, `us-gov-west-1`, `eusc-de-east-1`. @throws UserError */
export function readRegion(text: string, source: string): string {
  if (/^[a-z]{2,4}(-[a-z]{2,12}){1,3}-\d{1,2}$/.test(text)) return text;
  throw new UserError(`${source} requires a Region such as eu-central-1, not "${text.slice(0, 60)}".`);
}

/** Reads the clock of AWS from the date header of every response. */
function watchClock(client: Clients[keyof Clients], onAnswer: (aheadMs: number) => void): void {
  // The middleware of all clients is the same.
  (client as EC2Client).middlewareStack.add(
    (next) => async (args) => {
      const answer = await next(args);
      const { headers } = answer.response as { readonly headers?: Readonly<Record<string, string>> };
      const ms = Date.parse(headers?.date ?? '');
      if (Number.isFinite(ms)) onAnswer(Date.now() - ms);
      return answer;
    },
    { step: 'deserialize', name: 'synktiClock', priority: 'low' },
  );
}
