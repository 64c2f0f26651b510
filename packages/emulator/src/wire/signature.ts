/**
 * Verifies SigV4 signatures. Rejects callers without a secret key of this run.
 *
 * @see https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_sigv-create-signed-request.html
 * @see https://docs.aws.amazon.com/AmazonS3/latest/API/sigv4-streaming.html
 */
import { createHash, createHmac, timingSafeEqual } from 'node:crypto';
import type { WallMs } from '@synkti/core/time';
import type { Signature } from './credentials.ts';
import { AwsError } from './error.ts';

export interface SignedRequest {
  readonly method: string;
  /** As sent, percent-encoded. */
  readonly path: string;
  /** The query as sent, without the question mark. */
  readonly search: string;
  readonly headers: Readonly<Record<string, string>>;
  /** With aws-chunked framing. */
  readonly body: Buffer;
}

/** Verifies the signatures in an aws-chunked body, in order. @throws AwsError */
export interface ChunkVerifier {
  chunk(signature: string | null, data: Buffer): void;
  /** `lines` contains the trailing headers without their signature, each with a line feed. */
  trailer(signature: string | null, lines: string): void;
}

/** Maximum clock difference: 15 minutes for S3, and 5 minutes for other services. */
const SKEW_MS = { s3: 15 * 60_000, others: 5 * 60_000 };
const UNSIGNED = 'UNSIGNED-PAYLOAD';

/** Returns a verifier when each chunk of the body has its own signature. @throws AwsError */
export function verifyRequest(
  request: SignedRequest,
  signature: Signature,
  secretAccessKey: string,
  now: WallMs,
): ChunkVerifier | null {
  checkTime(signature, now);
  const { service, scope, time, signedHeaders } = signature;
  const unsigned = Object.keys(request.headers).find((name) => isBound(name) && !signedHeaders.includes(name));
  if (unsigned !== undefined) {
    throw new AwsError('AccessDenied', `The header ${unsigned} is present in the request but is not signed`, 403);
  }
  const payload = payloadHash(request, signature);
  const canonical = [
    request.method,
    canonicalPath(request.path, service),
    canonicalQuery(request.search),
    ...signedHeaders.map((name) => `${name}:${(request.headers[name] ?? '').trim().replace(/\s+/g, ' ')}`),
    '',
    signedHeaders.join(';'),
    payload,
  ].join('\n');
  const key = signingKey(secretAccessKey, scope);
  const expected = hmac(key, ['AWS4-HMAC-SHA256', time, scope, sha256(canonical)].join('\n')).toString('hex');
  if (!isSame(expected, signature.signature)) throw mismatch(service);
  return payload.startsWith('STREAMING-AWS4-') ? chunkVerifier(signature, key) : null;
}

/** AWS requires signed `x-amz-` headers, because an intermediary could have added unsigned ones. */
const isBound = (name: string): boolean => name.startsWith('x-amz-');

function checkTime({ service, time, expiresSeconds }: Signature, now: WallMs): void {
  const signedAt = Date.parse(
    time.replace(
      /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/,
      (_, y, mo, d, h, mi, s) => `${y}-${mo}-${d}T${h}:${mi}:${s}Z`,
    ),
  );
  const skewMs = service === 's3' ? SKEW_MS.s3 : SKEW_MS.others;
  const lateMs = now - signedAt;
  if (expiresSeconds !== null && lateMs > expiresSeconds * 1_000) {
    throw service === 's3'
      ? new AwsError('AccessDenied', 'Request has expired', 403)
      : authError(service, 'skew', `Signature expired: ${time} is now earlier than the time allowed`);
  }
  if (lateMs >= -skewMs && (lateMs <= skewMs || expiresSeconds !== null)) return;
  const why = lateMs > 0 ? `Signature expired: ${time} is too early` : `Signature not yet current: ${time} is too late`;
  throw authError(service, 'skew', `${why}, by the server's clock: ${new Date(now).toISOString()}`);
}

/** Returns the signed hash of the body. Only S3 allows an unsigned body. */
function payloadHash({ headers, search, body }: SignedRequest, { service, expiresSeconds }: Signature): string {
  if (service !== 's3') return sha256(body);
  const stated = headers['x-amz-content-sha256'] ?? new URLSearchParams(search).get('X-Amz-Content-Sha256');
  if (stated === null) {
    if (expiresSeconds !== null) return UNSIGNED;
    throw new AwsError('InvalidRequest', 'Missing required header for this request: x-amz-content-sha256');
  }
  if (!/^[0-9a-f]{64}$/.test(stated)) {
    if (STATED_PAYLOADS.has(stated)) return stated;
    throw new AwsError('InvalidArgument', 'x-amz-content-sha256 must be UNSIGNED-PAYLOAD, STREAMING-..., or a SHA-256');
  }
  if (stated === sha256(body)) return stated;
  throw new AwsError(
    'XAmzContentSHA256Mismatch',
    "The provided 'x-amz-content-sha256' header does not match what was computed.",
  );
}

const STATED_PAYLOADS: ReadonlySet<string> = new Set([
  UNSIGNED,
  'STREAMING-UNSIGNED-PAYLOAD-TRAILER',
  'STREAMING-AWS4-HMAC-SHA256-PAYLOAD',
  'STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER',
]);

/** S3 signs the path as sent. Other services encode it again. */
function canonicalPath(path: string, service: string): string {
  const encode = service === 's3' ? (part: string) => encoded(decoded(part)) : encoded;
  return path.split('/').map(encode).join('/');
}

function canonicalQuery(search: string): string {
  return search
    .split('&')
    .filter((pair) => pair !== '')
    .map((pair) => {
      const [name = '', ...value] = pair.split('=');
      return [encoded(decoded(name)), encoded(decoded(value.join('=')))] as const;
    })
    .filter(([name]) => name !== 'X-Amz-Signature')
    .sort(([a, x], [b, y]) => (a === b ? order(x, y) : order(a, b)))
    .map(([name, value]) => `${name}=${value}`)
    .join('&');
}

const order = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);

/** Percent-encodes all except unreserved characters (RFC 3986). */
const encoded = (text: string): string =>
  encodeURIComponent(text).replace(/[!'()*]/g, (c) => `%${c.charCodeAt(0).toString(16).toUpperCase()}`);

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw new AwsError('InvalidURI', "Couldn't parse the specified URI.");
  }
}

function chunkVerifier({ time, scope, signature, service }: Signature, key: Buffer): ChunkVerifier {
  let previous = signature;
  const check = (given: string | null, kind: string, ...hashes: string[]): void => {
    const expected = hmac(key, [`AWS4-HMAC-SHA256-${kind}`, time, scope, previous, ...hashes].join('\n')).toString(
      'hex',
    );
    if (given === null || !isSame(expected, given)) throw mismatch(service);
    previous = expected;
  };
  return {
    chunk: (given, data) => check(given, 'PAYLOAD', sha256(''), sha256(data)),
    trailer: (given, lines) => check(given, 'TRAILER', sha256(lines)),
  };
}

/** The reason why the signature is invalid. */
type AuthProblem = 'unknown-key' | 'mismatch' | 'skew';

/** Each family of services has its own error codes. */
export function authError(service: string, problem: AuthProblem, message = MESSAGES[problem]): AwsError {
  switch (service) {
    case 'ec2':
      return problem === 'skew'
        ? new AwsError('RequestExpired', message)
        : new AwsError('AuthFailure', 'AWS was not able to validate the provided access credentials', 401);
    case 's3': {
      const codes = {
        'unknown-key': 'InvalidAccessKeyId',
        mismatch: 'SignatureDoesNotMatch',
        skew: 'RequestTimeTooSkewed',
      };
      const unknown = 'The AWS Access Key Id you provided does not exist in our records.';
      return new AwsError(codes[problem], problem === 'unknown-key' ? unknown : message, 403);
    }
    case 'cloudformation':
    case 'elasticloadbalancing':
    case 'iam':
    case 'monitoring':
    case 'sts':
      return new AwsError(problem === 'unknown-key' ? 'InvalidClientTokenId' : 'SignatureDoesNotMatch', message, 403);
    default:
      return new AwsError(
        problem === 'unknown-key' ? 'UnrecognizedClientException' : 'InvalidSignatureException',
        message,
      );
  }
}

const MESSAGES: Readonly<Record<AuthProblem, string>> = {
  'unknown-key': 'The security token included in the request is invalid.',
  mismatch:
    'The request signature we calculated does not match the signature you provided. Check your AWS Secret Access Key and signing method.',
  skew: 'The difference between the request time and the current time is too large.',
};

const mismatch = (service: string): AwsError => authError(service, 'mismatch');

const sha256 = (data: string | Buffer): string => createHash('sha256').update(data).digest('hex');
const hmac = (key: string | Buffer, data: string): Buffer => createHmac('sha256', key).update(data).digest();

const signingKey = (secret: string, scope: string): Buffer =>
  scope.split('/').reduce<string | Buffer>((key, part) => hmac(key, part), `AWS4${secret}`) as Buffer;

const isSame = (a: string, b: string): boolean =>
  a.length === b.length && timingSafeEqual(Buffer.from(a), Buffer.from(b));
