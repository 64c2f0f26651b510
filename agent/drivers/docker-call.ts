/** The types that all requests to the Docker Engine API share. docker-engine.ts implements `DockerCall`. */
import { failure, type Result } from '@synkti/core/result';
import type { HttpRequest, HttpResponse } from '../base/http-client.ts';

export type DockerResult<T> = Result<T, DockerError>;

export interface DockerError {
  /** One sentence for a log or a message. */
  readonly message: string;
  /** The HTTP status of Docker's response, or 0 if Docker did not respond or its API is too old. */
  readonly status: number;
}

/** Converts the result of a call for callers that need only the message of an error. */
export function withoutStatus<T>(result: DockerResult<T>): Result<T> {
  return result.ok ? result : failure(result.error.message);
}

interface CallOptions
  extends Partial<Pick<HttpRequest, 'body' | 'headers' | 'timeoutMs' | 'onData' | 'signal' | 'agent'>> {
  /** The statuses outside of 2xx that also count as success, such as 404 for a removal. */
  readonly acceptedStatuses?: readonly number[];
}

/**
 * Sends one request to Docker.
 *
 * @param parse extracts the value from a successful response. If it throws, the call fails with an invalid response.
 */
export type DockerCall = <T>(
  method: 'GET' | 'POST' | 'DELETE',
  path: string,
  parse: (response: HttpResponse) => T,
  options?: CallOptions,
) => Promise<DockerResult<T>>;

/** The time limit for ordinary requests. */
export const DEFAULT_TIMEOUT_MS = 10_000;
/**
 * The time limit to create, start, or remove something. It is long because images have many files and nodes can be
 * busy.
 */
export const CHANGE_TIMEOUT_MS = 120_000;

/** The parser for calls that only succeed or fail. */
export const ignoreBody = (): null => null;

/** The parser for calls that create something and return its ID. */
export const parseId = ({ body }: HttpResponse): string => (JSON.parse(body) as { Id: string }).Id;
