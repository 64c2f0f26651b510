/**
 * Creates thousands of small objects with a fifth of the processor time that the SDK needs. The request of an object that
 * the SDK created is the pattern for the others.
 */
import type { Readable } from 'node:stream';
import type { PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { SignatureV4 } from '@smithy/signature-v4';
import { Sha256 } from '../sha256.ts';

/** A request without its signature and body. */
interface Pattern {
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
}

interface QuickCreator {
  /** Keeps the request of this command, which creates `key`, as the pattern. */
  learn(command: PutObjectCommand, key: string): void;
  /** Returns false if the caller must use the SDK, which retries requests and knows the errors. */
  create(key: string, body: string): Promise<boolean>;
}

/** After this time, the caller's client takes over. */
const TIMEOUT_MS = 2_000;

export function quickCreator({ config }: S3Client): QuickCreator {
  const { credentials, region } = config;
  const signer = new SignatureV4({ service: 's3', region, credentials, sha256: Sha256, uriEscapePath: false });
  let pattern: Pattern | null = null;
  return {
    learn(command, key) {
      if (pattern !== null) return;
      command.middlewareStack.add(
        (next) => (args) => {
          const request = args.request as Pattern;
          const { host = '', 'user-agent': agent = '', 'content-type': type = '' } = request.headers;
          const headers = { host, 'user-agent': agent, 'content-type': type, 'if-none-match': '*' };
          pattern = { ...request, path: request.path.slice(0, -encoded(key).length), headers };
          return next(args);
        },
        { step: 'finalizeRequest', priority: 'high' },
      );
    },
    async create(key, body) {
      if (pattern === null) return false;
      const headers = { ...pattern.headers, 'content-length': String(Buffer.byteLength(body)) };
      const request = { ...pattern, path: `${pattern.path}${encoded(key)}`, headers, body };
      const signingDate = new Date(Date.now() + config.systemClockOffset);
      try {
        const signed = await signer.sign(request as never, { signingDate });
        const { response } = await config.requestHandler.handle(signed as never, {
          abortSignal: AbortSignal.timeout(TIMEOUT_MS),
        });
        // The status is all that counts, even if the body breaks off.
        (response.body as Readable).on('error', () => {}).resume();
        return response.statusCode === 200;
      } catch {
        return false;
      }
    },
  };
}

const encoded = (key: string): string => encodeURIComponent(key).replaceAll('%2F', '/');
