/** Signs requests with the SDK's signer, so that tests can send invalid requests. */
import { createHash, createHmac, type Hash, type Hmac } from 'node:crypto';
import { SignatureV4 } from '@smithy/signature-v4';

class Sha256 {
  readonly #hash: Hash | Hmac;
  constructor(secret?: string | ArrayBuffer | ArrayBufferView) {
    this.#hash = secret === undefined ? createHash('sha256') : createHmac('sha256', bytesOf(secret));
  }
  update(data: string | ArrayBuffer | ArrayBufferView): void {
    this.#hash.update(bytesOf(data));
  }
  async digest(): Promise<Uint8Array> {
    return this.#hash.digest();
  }
  reset(): void {}
}

const bytesOf = (data: string | ArrayBuffer | ArrayBufferView): Buffer =>
  typeof data === 'string'
    ? Buffer.from(data)
    : ArrayBuffer.isView(data)
      ? Buffer.from(data.buffer, data.byteOffset, data.byteLength)
      : Buffer.from(data);

export interface ToSign {
  /** The endpoint's URL with the path, without a query. */
  readonly url: string;
  readonly service: string;
  readonly keys: { readonly accessKeyId: string; readonly secretAccessKey: string };
  readonly method?: string;
  readonly query?: Record<string, string>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Buffer;
  /** Default: now. */
  readonly at?: Date;
}

const signerOf = ({ service, keys }: ToSign): SignatureV4 =>
  new SignatureV4({ service, region: 'us-east-1', credentials: keys, sha256: Sha256, uriEscapePath: service !== 's3' });

const requestOf = ({ url, method = 'POST', query = {}, headers, body }: ToSign) => {
  const { protocol, hostname, host, port, pathname } = new URL(url);
  return { protocol, hostname, port: Number(port), path: pathname, method, query, headers: { host, ...headers }, body };
};

/** Returns the headers of the signed request. */
export async function signedHeaders(options: ToSign): Promise<Record<string, string>> {
  const { headers } = await signerOf(options).sign(requestOf(options), { signingDate: options.at ?? new Date() });
  return headers;
}

/** Returns a presigned URL. */
export async function presignedUrl(options: ToSign, expiresIn: number): Promise<string> {
  const at = { signingDate: options.at ?? new Date(), expiresIn };
  const request = requestOf({
    ...options,
    headers: { 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD', ...options.headers },
  });
  const { query } = await signerOf(options).presign(request, at);
  return `${options.url}?${new URLSearchParams(query as Record<string, string>)}`;
}

/** Sends a signed request. */
export async function signedFetch(options: ToSign): Promise<Response> {
  const { url, method = 'POST', body } = options;
  const headers = await signedHeaders(options);
  return fetch(url, { method, headers, ...(body === undefined ? {} : { body }) });
}
