/** The agent's own sockets talk through the emulator's tunnels, as on a system that has only 127.0.0.1. */

import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { openListener, requestFrame } from '@synkti/agent/gossip/gossip-stream';
import { throughTunnel } from '@synkti/agent/gossip/route';
import type { Address } from '@synkti/core/gossip/member';
import { LOCALHOST } from '@synkti/core/loopback';
import { seededRng } from '@synkti/core/rng';
import { expect, it, onTestFinished } from 'vitest';
import { allocateAddresses } from '../../src/address.ts';
import { faultOptions } from '../../src/faults/options.ts';
import { Network } from '../../src/network/network.ts';

async function threeNodes() {
  const addresses = await allocateAddresses();
  const network = new Network(seededRng('tunnels'), faultOptions({}).network);
  onTestFinished(() => addresses.release());
  onTestFinished(() => network.close());
  async function add(instanceId: string) {
    const [{ eni }, port] = [addresses.nextNode(0), addresses.nextPort()];
    const tunnel = await network.attach({ instanceId, eni, inside: LOCALHOST, port });
    if (tunnel === null) throw new Error('The node has no tunnel.');
    const route = throughTunnel(tunnel, 7946);
    const answer = (connection: number, payload: Uint8Array): boolean => {
      listener.respond(connection, Buffer.from(`${instanceId} got ${payload.length}`));
      return true;
    };
    const listener = await openListener({ host: LOCALHOST, port }, answer, () => {});
    const udp = createSocket('udp4');
    await once(udp.bind(port, LOCALHOST), 'listening');
    onTestFinished(() => listener.close());
    onTestFinished(() => void udp.close());
    return {
      address: { host: eni, port: 7946 },
      next: async () => route.incoming({ address: { host: LOCALHOST, port }, data: (await once(udp, 'message'))[0] }),
      send(to: Address, text: string): void {
        const { address, data } = route.outgoing({ address: to, data: Buffer.from(text) }, 'udp');
        udp.send(data, address.port, address.host);
      },
      async ask(to: Address, timeoutMs?: number): Promise<string | null> {
        const response = await requestFrame(to, Buffer.alloc(200_000), LOCALHOST, timeoutMs, route);
        return response && Buffer.from(response).toString();
      },
    };
  }
  return { network, a: await add('a'), b: await add('b'), c: await add('c') };
}

it('carries datagrams and connections, but not across a partition', async () => {
  const { network, a, b, c } = await threeNodes();
  network.partition([['a'], ['b', 'c']]);
  const first = b.next();
  a.send(b.address, 'blocked');
  expect(await a.ask(b.address, 200)).toBeNull();
  c.send(b.address, 'ping');
  expect(await first).toEqual({ address: c.address, data: Buffer.from('ping') });
  expect(await c.ask(b.address)).toBe('b got 200000');
  network.heal();
  expect(await a.ask(c.address)).toBe('c got 200000');
  network.detach('c');
  expect(await a.ask(c.address)).toBeNull();
});
