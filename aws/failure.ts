/** Explains a failed AWS call to a user of the command line or the library: the problem, its cause, and the fix. */
import { isLoopback } from '@synkti/core/loopback';
import { shellWord } from '@synkti/core/text/split-command';
import { classify, plain, statusOf } from './errors.ts';
import { callOf, type FailedCall } from './failed-call.ts';

export interface Where {
  readonly region: string;
  readonly endpoint: string | null;
  readonly profile: string | null;
  /** Keys from the environment, which have priority over AWS_PROFILE. Absent or null: the SDK finds the keys. */
  readonly keys?: object | null;
  /** Messages name options as `the option profile` for programs, and as `--profile` otherwise. */
  readonly byProgram?: boolean;
}

export interface Failure {
  readonly kind: 'credentials' | 'denied' | 'network' | 'throttle' | 'other';
  readonly text: string;
  /** Whether the user can fix it. */
  readonly fixable: boolean;
  /** True if the connection was refused, was cut, or timed out. */
  readonly isUnanswered?: true;
}

/** The messages of proxy.ts. */
const PROXY_PROBLEM = /(The proxy \S+ in HTTPS_PROXY|HTTPS_PROXY is not) .*/;

/** Returns null if the error is not from an SDK call. */
export function failureOf(error: unknown, where: Where): Failure | null {
  const call = callOf(error);
  if (call === null) return null;
  const { code, message, kind } = classify(error);
  // The SDK's credential providers keep only the message of an error.
  const proxy = PROXY_PROBLEM.exec(message)?.[0];
  if (proxy !== undefined) return { kind: 'network', text: proxy, fixable: true };
  const credentials = credentialProblem(plain(code), message, where);
  if (credentials !== null) return { kind: 'credentials', text: credentials, fixable: true };
  const denied = deniedSentence(error, call);
  if (denied !== null) return { kind: 'denied', text: denied, fixable: true };
  const network = networkProblem(error, code, where);
  if (network !== null) return { kind: 'network', ...network };
  if (kind === 'throttle') {
    const text = `AWS throttled ${actionOf(call)} (${code}) in all ${attemptsOf(error)} attempts. Try again in one minute.`;
    return { kind: 'throttle', text, fixable: false };
  }
  const text = `${actionOf(call)} failed in ${where.region}: ${firstSentence(message)} (${code}).`;
  return { kind: 'other', text, fixable: false };
}

/** Names the missing permission. Returns null if the error has another cause. */
export function deniedSentence(error: unknown, call: FailedCall | null = callOf(error)): string | null {
  const denied = deniedAction(error, call);
  if (denied === null) return null;
  const on = denied.resource === null ? '' : ` on ${denied.resource}`;
  const who = denied.who === null ? 'These credentials' : denied.who;
  const why = denied.explicit ? 'A policy explicitly denies it' : 'No policy allows it';
  return `${who} may not call ${denied.action}${on}. ${why}. Ask the administrator of the AWS account for this permission.`;
}

export interface Denied {
  /** For example `ec2:DescribeInstances`. */
  readonly action: string;
  /** The ARN or name, or null if it is unknown. */
  readonly resource: string | null;
  readonly who: string | null;
  readonly explicit: boolean;
}

const DENIED = new Set(['UnauthorizedOperation', 'AccessDenied', 'NotAuthorized', 'Forbidden', 'UnauthorizedAccess']);

/** Returns null if the error does not report a missing permission. */
export function deniedAction(error: unknown, call: FailedCall | null = callOf(error)): Denied | null {
  const { code, message } = classify(error);
  if (!DENIED.has(plain(code)) && statusOf(error) !== 403) return null;
  const named =
    /(?:User: (\S+) )?is not authorized to perform: ([a-z0-9-]+:[A-Za-z0-9*]+)(?: on resource: (\S+?))?[.,]?(?: |$)/.exec(
      message,
    );
  if (named === null && call === null) return null;
  return {
    action: named?.[2] ?? (call === null ? '' : actionOf(call)),
    resource: named?.[3] ?? (call === null ? null : resourceOf(call)),
    who: named?.[1] ?? null,
    explicit: /explicit deny/.test(message),
  };
}

/** S3 calls whose IAM actions have other names. */
const S3_PERMISSIONS: Readonly<Record<string, string>> = {
  ListObjectsV2: 'ListBucket',
  HeadObject: 'GetObject',
  HeadBucket: 'ListBucket',
  GetBucketEncryption: 'GetEncryptionConfiguration',
  ListObjectVersions: 'ListBucketVersions',
  DeleteObjects: 'DeleteObject',
};

const actionOf = ({ service, action }: FailedCall): string =>
  `${service}:${service === 's3' ? (S3_PERMISSIONS[action] ?? action) : action}`;

/** The resource that the input of a call names. */
function resourceOf({ service, input }: FailedCall): string | null {
  const { Bucket, Key, Name, TargetGroupArn, RoleName, StackName } = input as Record<string, unknown>;
  if (service === 's3' && typeof Bucket === 'string') {
    return `arn:aws:s3:::${Bucket}${typeof Key === 'string' ? `/${Key}` : ''}`;
  }
  for (const named of [TargetGroupArn, RoleName, StackName, Name]) if (typeof named === 'string') return named;
  return null;
}

const option = (name: string, { byProgram = false }: Where): string => (byProgram ? `the option ${name}` : `--${name}`);

const REFUSED = new Set([
  'AuthFailure',
  'InvalidAccessKeyId',
  'InvalidClientTokenId',
  'InvalidSignature',
  'SignatureDoesNotMatch',
  'UnrecognizedClient',
]);

const EXPIRED = new Set(['ExpiredToken', 'RequestExpired']);

export const hasExpiredCredentials = (error: unknown): boolean => EXPIRED.has(plain(classify(error).code));

function credentialProblem(name: string, message: string, where: Where): string | null {
  const { profile, region } = where;
  if (where.endpoint !== null && isLoopback(where.endpoint) && REFUSED.has(name)) {
    return `The rehearsal at ${where.endpoint} rejected these credentials. Use the export lines that it printed, or omit the profile.`;
  }
  const login = `aws sso login${profile === null ? '' : ` --profile ${profile}`}`;
  if (/sso/i.test(message) && /expired|invalid|refresh|login/i.test(message)) {
    return `The SSO session${profile === null ? '' : ` of profile "${profile}"`} has expired. Run: ${login}`;
  }
  if (message.includes('requires multi-factor authentication')) {
    const command = `aws configure export-credentials${profile === null ? '' : ` --profile ${shellWord(profile)}`} --format env`;
    const then = profile === null ? '' : `\nThen try again, without ${option('profile', where)}.`;
    return `Profile "${profile ?? 'default'}" needs an MFA code, which Synkti cannot ask for here.\nGet temporary keys with version 2 of the AWS CLI:\n  eval "$(${command})"${then}`;
  }
  if (message.includes('MultiFactorAuthentication failed')) {
    return 'AWS rejected the MFA code. Each code works only once, so try again with the next one.';
  }
  if (EXPIRED.has(name)) {
    return where.keys
      ? 'The AWS credentials in the environment have expired. Replace or unset AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, and AWS_SESSION_TOKEN.'
      : `The AWS credentials${profile === null ? '' : ` of profile "${profile}"`} have expired. Get new credentials, for example with: ${login}`;
  }
  switch (name) {
    case 'CredentialsProvider':
    case 'Credentials': {
      const found = profile === null ? 'No AWS credentials found' : `Profile "${profile}" has no credentials`;
      const reason = /from any providers/.test(message) ? '' : ` The AWS SDK reports: ${firstSentence(message)}.`;
      return `${found}. Run aws configure or aws sso login, set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use ${option('profile', where)}.${reason}`;
    }
    case 'RequestTimeTooSkewed':
      return 'AWS rejected the request because the clock of this machine is wrong. Correct the clock and try again.';
    case 'InvalidClientTokenId':
    case 'UnrecognizedClient':
    case 'InvalidAccessKeyId':
    case 'AuthFailure':
    case 'InvalidClientToken':
      return `AWS rejected these credentials in ${region}. Check that the access key exists and that the Region is enabled for the account.`;
    case 'InvalidSignature':
    case 'SignatureDoesNotMatch':
    case 'IncompleteSignature':
    case 'MissingAuthenticationToken':
      if (/expired|not yet current/i.test(message)) {
        return 'AWS rejected the request because the clock of this machine is wrong. Correct the clock and try again.';
      }
      return 'AWS rejected the signature of the request. Check the secret access key.';
    case 'OptInRequired':
      return `The AWS account cannot use this service in ${region}. Enable the Region for the account, or select another Region with ${option('region', where)}.`;
    default:
      return null;
  }
}

function networkProblem(error: unknown, code: string, { endpoint, region }: Where): Omit<Failure, 'kind'> | null {
  const place = endpoint ?? `AWS in ${region}`;
  const hint =
    endpoint === null
      ? 'Check your network connection.'
      : 'Check that the rehearsal is running. To start one, run: synkti rehearse --keep';
  switch (code) {
    case 'ECONNREFUSED':
      return { text: `Cannot connect to ${place}. ${hint}`, fixable: endpoint !== null, isUnanswered: true };
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
      return endpoint === null
        ? {
            text: `Cannot find the address of AWS in "${region}". Check the name of the Region and your network connection.`,
            fixable: true,
          }
        : { text: `Cannot find the host of ${endpoint}. Use the address that the rehearsal printed.`, fixable: true };
    case 'SELF_SIGNED_CERT_IN_CHAIN':
    case 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY':
    case 'UNABLE_TO_VERIFY_LEAF_SIGNATURE':
      return {
        text: `The certificate of ${place} has an unknown issuer (${code}). If your company's proxy inspects TLS, set NODE_EXTRA_CA_CERTS to the file with its certificate.`,
        fixable: true,
      };
    case 'ETIMEDOUT':
    case 'ECONNRESET':
    case 'EPIPE':
    case 'EHOSTUNREACH':
    case 'ENETUNREACH':
    case 'TimeoutError':
      return { text: `${place} did not respond in time (${code}). ${hint}`, fixable: false, isUnanswered: true };
    default:
      break;
  }
  // The response is neither the XML nor the JSON of AWS.
  if (
    error instanceof Error &&
    '$response' in error &&
    (error instanceof SyntaxError || /deserialization|unparsable|closing tag/i.test(error.message))
  ) {
    // Without an endpoint there is no rehearsal, so something on the way to AWS has probably answered.
    const fix =
      endpoint === null
        ? 'Check whether a proxy or the login page of your network answers in its place.'
        : 'Use the address that the rehearsal printed.';
    return { text: `${place} did not return an AWS response. ${fix}`, fixable: true };
  }
  return null;
}

function attemptsOf(error: unknown): number {
  const attempts = (error as { $metadata?: { attempts?: unknown } } | null)?.$metadata?.attempts;
  return typeof attempts === 'number' ? attempts : 1;
}

/** Removes line breaks and the long encoded text that some messages append. */
const firstSentence = (text: string): string =>
  text
    .replace(/\s+/g, ' ')
    .split(/(?<=[^.]\.) /)[0]
    ?.replace(/\.$/, '')
    .slice(0, 300) ?? '';
