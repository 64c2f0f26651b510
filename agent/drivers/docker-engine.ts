/**
 * A client for the Docker Engine API on its Unix socket, with the calls that services and tasks need. No call throws:
 * each one returns a `DockerResult`.
 *
 * This file sends the requests and negotiates the API version. The calls themselves are in docker-images.ts,
 * docker-containers.ts, docker-networks.ts, and docker-exec.ts.
 *
 * @see https://docs.docker.com/reference/api/engine/
 */

import { request } from 'node:http';
import type { Duplex } from 'node:stream';
import { failure, success } from '@synkti/core/result';
import { MIB } from '@synkti/core/units';
import { type HttpResponse, sendHttpRequest } from '../base/http-client.ts';
import { nodeMask } from '../base/node-mask.ts';
import { DEFAULT_TIMEOUT_MS, type DockerCall, type DockerResult } from './docker-call.ts';
import { containerCalls } from './docker-containers.ts';
import { execCall } from './docker-exec.ts';
import { imageCalls } from './docker-images.ts';
import { networkCalls } from './docker-networks.ts';

export type DockerEngine = ReturnType<typeof createEngine>;

export const DOCKER_SOCKET = '/var/run/docker.sock';

/** API version 1.44 is the newest that this client uses. */
const NEWEST_MINOR_VERSION = 44;
/** API version 1.40 is the oldest that supports GPU requests. */
const OLDEST_MINOR_VERSION = 40;
const MAX_RESPONSE_BYTES = 4 * MIB;
/** How much of an error response a message quotes if the response is not Docker's usual JSON. */
const MAX_QUOTED_LENGTH = 300;

/**
 * Creates a client. The agent takes both arguments from its configuration (see ../machine/config.ts).
 *
 * @param owner identifies this node if several nodes share the engine, as in a rehearsal. If it is null, this node owns
 *   all containers that have Synkti's labels and no owner.
 */
export function createEngine(socketPath: string = DOCKER_SOCKET, owner: string | null = null) {
  /** The start of each path, such as `/v1.44`. While it is empty, Docker uses its own newest version. */
  let versionPrefix = '';

  const call: DockerCall = async (method, path, parse, { acceptedStatuses = [], ...options } = {}) => {
    const response = await sendHttpRequest({
      timeoutMs: DEFAULT_TIMEOUT_MS,
      maxBytes: MAX_RESPONSE_BYTES,
      ...options,
      socketPath,
      method,
      path: `${versionPrefix}${path}`,
    });
    const { status } = response;
    const isSuccess = (status >= 200 && status < 300) || acceptedStatuses.includes(status);
    if (!isSuccess) return failure({ status, message: describeFailure(response, method, path) });
    try {
      return success(parse(response));
    } catch {
      return failure({ status, message: `Docker returned an invalid answer to ${method} ${path}` });
    }
  };

  return {
    ...imageCalls(call),
    ...containerCalls(call, owner),
    ...networkCalls(call),
    exec: execCall(call),
    /** @param streams a query such as `stdout=1&stderr=1` */
    attach: (id: string, streams: string) =>
      openAttachment(socketPath, `${versionPrefix}/containers/${encodeURIComponent(id)}/attach?stream=1&${streams}`),
    owner,

    /** Negotiates the API version for all later calls, and returns it. */
    async connect(): Promise<DockerResult<string>> {
      versionPrefix = '';
      const ping = await call('GET', '/_ping', ({ headers }) => String(headers['api-version'] ?? ''));
      if (!ping.ok) return ping;
      const dockerMinor = Number(/^1\.(\d+)$/.exec(ping.value)?.[1] ?? NEWEST_MINOR_VERSION);
      const minor = Math.min(NEWEST_MINOR_VERSION, dockerMinor);
      if (minor < OLDEST_MINOR_VERSION) {
        const message = `Docker has API version 1.${minor}, but at least 1.${OLDEST_MINOR_VERSION} is required`;
        return failure({ status: 0, message });
      }
      versionPrefix = `/v1.${minor}`;
      return success(`1.${minor}`);
    },
  };
}

function describeFailure({ status, body, problem }: HttpResponse, method: string, pathWithQuery: string): string {
  const path = pathWithQuery.replace(/\?.*/, '');
  if (status === 0) return `Docker does not respond to ${method} ${path}: ${problem}`;
  let message = nodeMask.hide(body).slice(0, MAX_QUOTED_LENGTH);
  try {
    message = String((JSON.parse(body) as { message?: unknown }).message ?? message);
  } catch {
    // The body is not JSON, so the message quotes it as text.
  }
  return `Docker responded to ${method} ${path} with status ${status}: ${message}`;
}

/**
 * Connects to a container's standard streams. Unlike Docker's log, such a connection passes all bytes as they are.
 *
 * Resolves with the connection, which is paused until it gets a listener for its data.
 */
const openAttachment = (socketPath: string, path: string): Promise<DockerResult<Duplex>> =>
  new Promise((resolve) => {
    const headers = { connection: 'Upgrade', upgrade: 'tcp' };
    const outgoing = request({ socketPath, host: 'localhost', method: 'POST', path, headers, agent: false });
    const timer = setTimeout(() => fail(0, 'no answer'), DEFAULT_TIMEOUT_MS);
    function fail(status: number, reason: string): void {
      clearTimeout(timer);
      resolve(failure({ status, message: `Docker cannot connect the container's streams: ${reason}` }));
      outgoing.destroy();
    }
    outgoing
      .on('upgrade', (_, socket, head) => {
        clearTimeout(timer);
        socket.on('error', () => {}).unshift(head);
        resolve(success(socket));
      })
      .on('response', ({ statusCode = 0 }) => fail(statusCode, `status ${statusCode}`))
      .on('error', (error) => fail(0, error.message))
      .end();
  });
