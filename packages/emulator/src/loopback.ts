/**
 * Finds out which loopback addresses and ports this system offers. Linux accepts all of 127.0.0.0/8. macOS accepts only
 * 127.0.0.1, and the aliases that root has added one by one (ifconfig(8)).
 */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { LOCALHOST } from '@synkti/core/loopback';
import { listen } from './wire/server.ts';

/** Rejects with the system's error. The server does not keep the process alive. */
export async function occupy(host: string, port: number): Promise<Server> {
  const server = createServer((socket) => socket.destroy()).unref();
  await listen(server, host, port);
  return server;
}

export async function hasAddress(host: string): Promise<boolean> {
  try {
    await once((await occupy(host, 0)).close(), 'close');
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EADDRNOTAVAIL') return false;
    throw error;
  }
}

/** Nobody would add this address as an alias. */
export const hasAllAddresses = (): Promise<boolean> => hasAddress('127.255.254.253');

/** Returns true if a program could listen on this port of 127.0.0.1, with TCP and UDP. */
export async function isPortFree(port: number): Promise<boolean> {
  const socket = createSocket('udp4');
  try {
    await once(socket.bind(port, LOCALHOST), 'listening');
    await once((await occupy(LOCALHOST, port)).close(), 'close');
    return true;
  } catch {
    return false;
  } finally {
    await once(socket.close(), 'close');
  }
}
