import { AwsError } from './error.ts';

/** A SigV4 signature from the Authorization header or a presigned URL. */
export interface Signature {
  readonly accessKeyId: string;
  /** `20260117/us-east-1/ec2/aws4_request` */
  readonly scope: string;
  readonly region: string;
  /** Signing name. */
  readonly service: string;
  /** Session token of temporary credentials. */
  readonly sessionToken: string | null;
  /** `20260117T093000Z` */
  readonly time: string;
  /** Lowercase names, in the order of the signature. */
  readonly signedHeaders: readonly string[];
  /** 64 hexadecimal digits. */
  readonly signature: string;
  /** Only for a presigned URL; null when a header contains the signature. */
  readonly expiresSeconds: number | null;
}

type Headers = Readonly<Record<string, string>>;

const ALGORITHM = 'AWS4-HMAC-SHA256';
const MAX_EXPIRES_SECONDS = 7 * 86_400;

/**
 * Reads the signature of a request. `verifyRequest` must verify it afterwards.
 *
 * @throws AwsError `MissingAuthenticationToken` (403) when unsigned, `IncompleteSignature` (400) when malformed.
 */
export function readSignature(headers: Headers, query: URLSearchParams): Signature {
  const { authorization } = headers;
  if (authorization !== undefined) {
    const [algorithm = '', ...rest] = authorization.slice(0, 8192).split(/\s+/);
    const pairs = rest.join('').split(',');
    return checked(
      new Map([
        ...pairs.map((pair) => [pair.slice(0, pair.indexOf('=')), pair.slice(pair.indexOf('=') + 1)] as const),
        ['Algorithm', algorithm],
        ['Date', headers['x-amz-date']],
        ['Security-Token', headers['x-amz-security-token']],
      ]),
      null,
    );
  }
  if (query.has('X-Amz-Credential')) {
    const expires = query.get('X-Amz-Expires') ?? '';
    if (!/^\d{1,6}$/.test(expires) || Number(expires) > MAX_EXPIRES_SECONDS) {
      throw incomplete(`X-Amz-Expires must be a number of seconds, at most ${MAX_EXPIRES_SECONDS}`);
    }
    return checked(new Map([...query].map(([name, value]) => [name.replace('X-Amz-', ''), value])), Number(expires));
  }
  if (query.has('AWSAccessKeyId')) {
    const why = 'The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256.';
    throw new AwsError('InvalidRequest', why);
  }
  throw new AwsError('MissingAuthenticationToken', 'Request is missing Authentication Token', 403);
}

/** The names of the fields are those of a presigned URL, without `X-Amz-`. */
function checked(fields: ReadonlyMap<string, string | undefined>, expiresSeconds: number | null): Signature {
  const field = (name: string): string => fields.get(name) ?? '';
  if (field('Algorithm') !== ALGORITHM) throw incomplete(`the algorithm must be ${ALGORITHM}`);
  const [accessKeyId, ...scope] = field('Credential').split('/');
  const [date, region, service, terminator] = scope;
  if (!accessKeyId || !region || !service || scope.length !== 4 || terminator !== 'aws4_request') {
    throw incomplete(`the credential scope '${field('Credential').slice(0, 200)}' is not valid for SigV4`);
  }
  const [time, signature] = [field('Date'), field('Signature')];
  if (!/^\d{8}T\d{6}Z$/.test(time) || time.slice(0, 8) !== date) {
    throw incomplete('X-Amz-Date must be a time such as 20260117T093000Z, on the date of the credential scope');
  }
  if (!/^[0-9a-f]{64}$/.test(signature)) throw incomplete('the signature must have 64 hexadecimal digits');
  const signedHeaders = field('SignedHeaders').split(';');
  if (!signedHeaders.includes('host')) throw incomplete("'Host' must be a signed header");
  const sessionToken = fields.get('Security-Token') ?? null;
  return {
    accessKeyId,
    scope: scope.join('/'),
    region,
    service,
    sessionToken,
    time,
    signedHeaders,
    signature,
    expiresSeconds,
  };
}

const incomplete = (why: string): AwsError =>
  new AwsError('IncompleteSignature', `The signature is incomplete: ${why}`);
