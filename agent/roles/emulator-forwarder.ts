import { connect, createServer, type Server } from 'node:net';
import { pipeline } from 'node:stream';
import { isLoopbackName } from '@synkti/core/loopback';

/**
 * In a rehearsal, the AWS emulator listens on loopback, which a container with its own network cannot reach. Returns a
 * server that forwards connections to the emulator, or null if the endpoint is not on loopback, as on AWS.
 */
export function createEmulatorForwarder(endpoint: string | undefined): Server | null {
  const url = endpoint !== undefined && URL.canParse(endpoint) ? new URL(endpoint) : null;
  if (url === null || !isLoopbackName(url.hostname)) return null;
  return createServer({ noDelay: true }, (container) => {
    const emulator = connect({ host: url.hostname, port: Number(url.port), noDelay: true });
    // An error closes both sockets, and the SDK in the container reports it.
    pipeline(container, emulator, container, () => {});
  });
}
