/** Connects to a container's standard streams. Unlike Docker's log, such a connection passes all bytes as they are. */
import { request } from 'node:http';
import type { Duplex } from 'node:stream';
import { failure, success } from '@synkti/core/result';
import { DEFAULT_TIMEOUT_MS, type DockerResult } from './docker-call.ts';

/** Resolves with the connection, which is paused until it gets a listener for its data. */
export const openAttachment = (socketPath: string, path: string): Promise<DockerResult<Duplex>> =>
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
