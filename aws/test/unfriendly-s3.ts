/** A proxy in front of the emulator that behaves as badly as S3 and the network may. */
import { once } from 'node:events';
import { createServer, request as forward, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { ListObjectsV2Command, S3Client } from '@aws-sdk/client-s3';
import { clientConfig } from '@synkti/emulator/test/endpoint';
import { NODE_RETRIES, type RetryPolicy } from '../retry.ts';

/** Short limits and delays. A request never gives up because the machine is slow. */
export const FAST_RETRIES: RetryPolicy = {
  ...NODE_RETRIES,
  stallMs: 100,
  firstDelayMs: 1,
  longestDelayMs: 4,
  giveUpMs: { read: 120_000, write: 120_000 },
};

/** The request takes effect only with the two faults that name the response. */
export const FAULTS = ['stall', 'stall-response', 'cut', 'cut-response', 'slow-down'] as const;
export type Fault = (typeof FAULTS)[number] | ((response: ServerResponse) => void);

export interface S3Request {
  /** For example `UploadPart`. */
  readonly action: string;
  readonly key: string;
  /** The part number or the range, which tells the requests for one object apart. */
  readonly part: string;
  /** The Region in the signature. */
  readonly region: string;
  /** 1 for the first request with this action, key, and part. */
  readonly attempt: number;
}

export interface UnfriendlyS3 {
  readonly url: string;
  readonly requests: S3Request[];
  /** Selects the fault of each request. The request waits for the result. */
  faultOf: (request: S3Request) => Fault | null | Promise<Fault | null>;
  /** If it is set, each listing has at most this many keys, and an empty page comes before each one. */
  pageKeys: number | null;
  close(): void;
}

export const refusal =
  (status: number, code: string, headers = {}) =>
  (response: ServerResponse): void =>
    void response.writeHead(status, headers).end(`<Error><Code>${code}</Code><Message>${code}</Message></Error>`);

export async function startUnfriendlyS3(emulatorUrl: string): Promise<UnfriendlyS3> {
  const client = new S3Client({ ...clientConfig(emulatorUrl), forcePathStyle: true });
  const attempts = new Map<string, number>();

  async function serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { pathname, searchParams: query } = new URL(request.url ?? '', emulatorUrl);
    const [, bucket = '', ...names] = pathname.split('/').map(decodeURIComponent);
    const key = names.join('/');
    const action = actionOf(request, key, query);
    const listed = ['prefix', 'start-after', 'continuation-token'].map((name) => query.get(name) ?? '').join('');
    const part = query.get('partNumber') ?? request.headers.range ?? listed;
    const identity = `${action} ${key} ${part}`;
    const attempt = (attempts.get(identity) ?? 0) + 1;
    attempts.set(identity, attempt);
    const region = /\/([^/]+)\/s3\//.exec(request.headers.authorization ?? '')?.[1] ?? '';
    const seen = { action, key, part, region, attempt };
    s3.requests.push(seen);
    const fault = await s3.faultOf(seen);
    if (fault === 'stall') return;
    if (fault === 'cut') return void request.socket.destroy();
    const body = Buffer.concat(await request.toArray());
    if (fault === 'slow-down') return refusal(503, 'SlowDown')(response);
    if (typeof fault === 'function') return fault(response);
    const reply =
      action === 'ListObjectsV2' && s3.pageKeys !== null
        ? await shortPage(client, bucket, query, s3.pageKeys)
        : await forwarded(emulatorUrl, request, body);
    if (fault === null) return void response.writeHead(reply.status, reply.headers).end(reply.body);
    if (reply.body.length > 0) {
      const half = reply.body.subarray(0, Math.floor(reply.body.length / 2));
      await new Promise((resolve) => response.writeHead(reply.status, reply.headers).write(half, resolve));
    }
    if (fault === 'cut-response') request.socket.destroy();
  }

  const server = createServer((request, response) => serve(request, response).catch(() => request.socket.destroy()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const s3: UnfriendlyS3 = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests: [],
    faultOf: () => null,
    pageKeys: null,
    close() {
      server.close().closeAllConnections();
      client.destroy();
    },
  };
  return s3;
}

function actionOf({ method, headers }: IncomingMessage, key: string, query: URLSearchParams): string {
  if (method === 'HEAD') return 'HeadObject';
  if (method === 'DELETE') return query.has('uploadId') ? 'AbortMultipartUpload' : 'DeleteObject';
  if (method === 'GET')
    return key !== '' ? 'GetObject' : query.has('list-type') ? 'ListObjectsV2' : 'ListObjectVersions';
  if (method === 'PUT')
    return query.has('partNumber') ? 'UploadPart' : headers['x-amz-copy-source'] ? 'CopyObject' : 'PutObject';
  return query.has('delete')
    ? 'DeleteObjects'
    : query.has('uploads')
      ? 'CreateMultipartUpload'
      : 'CompleteMultipartUpload';
}

async function forwarded(url: string, { method, url: path, headers }: IncomingMessage, body: Buffer) {
  const [reply] = (await once(forward(url, { method, path, headers }).end(body), 'response')) as [IncomingMessage];
  return { status: reply.statusCode ?? 500, headers: reply.headers, body: Buffer.concat(await reply.toArray()) };
}

/** A token is `+` before a page with keys, or `-` before an empty one, followed by the last key so far. */
async function shortPage(client: S3Client, Bucket: string, query: URLSearchParams, pageKeys: number) {
  const token = query.get('continuation-token') ?? `-${query.get('start-after') ?? ''}`;
  const after = token.slice(1);
  const MaxKeys = Math.min(pageKeys, Number(query.get('max-keys') ?? pageKeys));
  const input = { Bucket, Prefix: query.get('prefix') ?? '', StartAfter: after || undefined, MaxKeys };
  const { Contents = [], IsTruncated = true } =
    token[0] === '+' ? await client.send(new ListObjectsV2Command(input)) : {};
  const next = token[0] === '+' ? `-${Contents.at(-1)?.Key}` : `+${after}`;
  const items = Contents.map(
    ({ Key, ETag, Size, LastModified }) =>
      `<Contents><Key>${Key}</Key><ETag>${ETag}</ETag><Size>${Size}</Size><LastModified>${LastModified?.toISOString()}</LastModified></Contents>`,
  );
  const more = IsTruncated ? `<NextContinuationToken>${next}</NextContinuationToken>` : '';
  const xml = `<ListBucketResult><IsTruncated>${IsTruncated}</IsTruncated>${more}${items.join('')}</ListBucketResult>`;
  return { status: 200, headers: {}, body: Buffer.from(xml) };
}
