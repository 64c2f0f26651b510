/**
 * An S3 client whose requests outlast stalls, lost connections, and throttling: see retry.ts. The SDK alone retries only
 * a few times within about a second, and neither limits nor repeats the body of a download.
 */
import type { IncomingMessage } from 'node:http';
import { addAbortSignal, Readable } from 'node:stream';
import {
  CompleteMultipartUploadCommand,
  GetObjectCommand,
  type GetObjectCommandOutput,
  S3Client,
  type S3ClientConfig,
} from '@aws-sdk/client-s3';
import { MIB } from '@synkti/core/units';
import { callOf, rememberCall } from './failed-call.ts';
import type { Attempt } from './object-client.ts';
import { isTemporary, Retries, type RetryPolicy, StallDetector, withRetries } from './retry.ts';

/** What this file uses of all commands. */
interface Command extends Pick<GetObjectCommand, 'middlewareStack'> {
  readonly input: { readonly Key?: string; readonly Body?: unknown };
}

interface Output extends Partial<GetObjectCommandOutput> {
  readonly Errors?: readonly { readonly Code?: string; readonly Message?: string }[];
}

/** A download up to this size is read at once, so that a retry can start over if the object has changed meanwhile. */
const MAX_BUFFERED_BYTES = MIB;

export class PersistentS3Client extends S3Client {
  readonly #policy: RetryPolicy;
  readonly #stalls = new StallDetector();

  constructor(config: S3ClientConfig, policy: RetryPolicy) {
    super(config);
    this.#policy = policy;
  }

  /** Supports only the form that returns a promise, and of the options only `abortSignal`. */
  override send = (async (command: Command, options?: { readonly abortSignal?: AbortSignal }): Promise<Output> => {
    const signal = options?.abortSignal ?? new AbortController().signal;
    const output = await this.#request(command, signal);
    if (!(command instanceof GetObjectCommand) || isSmall(output)) return output;
    const body = Readable.from(this.#resumingBody(command, output, signal), { objectMode: false });
    // A reader that never starts must still free the connection.
    body.once('close', () => (output.Body as Readable).destroy());
    return this.#withBody(output, body);
  }) as unknown as S3Client['send'];

  #request(command: Command, signal: AbortSignal): Promise<Output> {
    // Without a key, a request is a listing or a deletion of several objects.
    const isRead = command instanceof GetObjectCommand || command.input.Key === undefined;
    const options = { policy: this.#policy, kind: isRead ? 'read' : 'write', signal } as const;
    const { progress, action } = observe(command);
    return withRetries(options, (stallMs) => this.#attempt(command, progress, { signal, stallMs })).catch((error) => {
      throw signal.aborted ? error : withCall(error, action(), command.input);
    });
  }

  /** Rejects at once after a stall or an abort, even while the SDK is waiting for credentials. */
  async #attempt(command: Command, progress: () => number, { signal, stallMs }: Attempt): Promise<Output> {
    signal.throwIfAborted();
    const controller = new AbortController();
    const ended = new Promise<never>((_, reject) => {
      controller.signal.addEventListener('abort', () => reject(controller.signal.reason));
    });
    const { Body } = command.input;
    const bytes = Buffer.isBuffer(Body) || typeof Body === 'string' ? Body.length : 0;
    const watch = this.#stalls.watch(stallMs, bytes, progress, (error) => controller.abort(error));
    const onAbort = (): void => controller.abort(signal.reason);
    signal.addEventListener('abort', onAbort);
    let output: Output | undefined;
    try {
      output = await Promise.race([ended, this.#sendOnce(command, controller.signal)]);
      return output;
    } finally {
      watch.stop(output !== undefined);
      signal.removeEventListener('abort', onAbort);
    }
  }

  async #sendOnce(command: Command, abortSignal: AbortSignal): Promise<Output> {
    // The SDK's own limit is for the duration, which depends on the link.
    const output: Output = await super.send(command as GetObjectCommand, { abortSignal, requestTimeout: 0 });
    // Two requests can fail with the status 200. The first one sends white space until it knows its result.
    if (command instanceof CompleteMultipartUploadCommand && output.ETag === undefined) {
      throw Object.assign(new Error('The response ended before the result of the upload'), { code: 'ECONNRESET' });
    }
    for (const { Code, Message } of output.Errors ?? []) {
      if (Code === 'SlowDown' || Code === 'InternalError') throw Object.assign(new Error(Message), { code: Code });
    }
    if (!(command instanceof GetObjectCommand && isSmall(output))) return output;
    const chunks = await (output.Body as Readable).toArray();
    return this.#withBody(output, Readable.from(chunks, { objectMode: false }));
  }

  #withBody(output: Output, body: Readable): Output {
    return { ...output, Body: this.config.sdkStreamMixin(body) as NonNullable<Output['Body']> };
  }

  /** After a stall or a lost connection, it continues with the next byte of the same version. */
  async *#resumingBody({ input }: GetObjectCommand, first: Output, signal: AbortSignal): AsyncGenerator<Buffer> {
    let position = Number(/^bytes (\d+)-/.exec(first.ContentRange ?? '')?.[1] ?? 0);
    // Without a length, the download cannot be resumed.
    const end = position + (first.ContentLength ?? Number.NaN);
    const newRetries = (): Retries => new Retries({ policy: this.#policy, kind: 'read', signal });
    let retries = newRetries();
    for (let output = first; ;) {
      const body = addAbortSignal(signal, output.Body as Readable);
      const start = position;
      // A reader that takes its time does not make the request stall.
      let isReaderBusy = false;
      const progress = (): number => (isReaderBusy ? Number.NaN : position);
      const watch = this.#stalls.watch(retries.stallMs, output.ContentLength ?? 0, progress, (error) =>
        body.destroy(error),
      );
      let failure: unknown;
      try {
        for await (const chunk of body as AsyncIterable<Buffer>) {
          position += chunk.length;
          isReaderBusy = true;
          yield chunk;
          isReaderBusy = false;
        }
        return;
      } catch (error) {
        // In the first case, the reader has ended the stream.
        if (isReaderBusy || Number.isNaN(end)) throw error;
        failure = error;
      } finally {
        watch.stop(position === end);
      }
      if (position === end) return;
      if (position > start) retries = newRetries();
      await retries.pauseOrThrow(signal.aborted ? failure : withCall(failure, 'GetObject', input));
      const rest = { ...input, Range: `bytes=${position}-${end - 1}`, IfMatch: first.ETag };
      output = await this.#request(new GetObjectCommand(rest) as Command, signal);
    }
  }
}

const isSmall = ({ ContentLength }: Output): boolean =>
  ContentLength !== undefined && ContentLength <= MAX_BUFFERED_BYTES;

/** A stall or a broken body does not pass through the SDK. Callers take an error without a call for a bug, and give up. */
function withCall(error: unknown, action: string, input: object): unknown {
  if (callOf(error) === null && isTemporary(error)) rememberCall(error, { service: 's3', action, input });
  return error;
}

/** Returns a command's action, and its progress for {@link StallDetector}. Before the SDK sends it, it cannot stall. */
function observe({ middlewareStack }: Command): { readonly progress: () => number; readonly action: () => string } {
  let sends = 0;
  let name = 'Unknown';
  let response: Partial<IncomingMessage> | undefined;
  middlewareStack.add(
    (next, context) => async (args) => {
      sends++;
      name = context.commandName ?? name;
      response = undefined;
      const result = await next(args);
      response = (result.response as { readonly body?: IncomingMessage } | undefined)?.body;
      return result;
    },
    { step: 'deserialize', priority: 'low' },
  );
  return {
    progress: () => (sends === 0 ? Number.NaN : sends + (response?.socket?.bytesRead ?? 0)),
    action: () => name.replace(/Command$/, ''),
  };
}
