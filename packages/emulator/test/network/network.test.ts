import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer, type Server, Socket as Stream } from 'node:net';
import { seededRng } from '@synkti/core/rng';
import { WITH_ADDRESSES } from '@synkti/testing/programs';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { type AddressBlock, allocateAddresses } from '../../src/address.ts';
import { faultOptions, type NetworkFaults } from '../../src/faults/options.ts';
import { deliveries } from '../../src/network/datagrams.ts';
import { Network } from '../../src/network/network.ts';
import { eventually } from '../eventually.ts';

const PORT = 7946;

interface Node {
  readonly id: string;
  readonly eni: string;
  readonly inside: string;
  readonly udp: Socket;
  readonly received: { text: string; from: string }[];
  readonly tcp: Server;
}

class Rig {
  readonly network: Network;
  readonly nodes: Node[] = [];
  readonly #addresses: AddressBlock;

  constructor(addresses: AddressBlock, faults: Partial<NetworkFaults>) {
    this.#addresses = addresses;
    this.network = new Network(seededRng('network test'), faultOptions({ network: faults }).network);
  }

  async add(id: string): Promise<Node> {
    const { eni, inside } = this.#addresses.nextNode(0);
    const udp = createSocket('udp4');
    const received: Node['received'] = [];
    udp.on('message', (data, sender) =>
      received.push({ text: data.toString(), from: `${sender.address}:${sender.port}` }),
    );
    udp.bind(PORT, inside);
    await once(udp, 'listening');
    // Sends the caller's address, and then echoes.
    const tcp = createServer((socket) => {
      socket.on('error', () => {});
      socket.write(`${socket.remoteAddress}\n`);
      socket.pipe(socket);
    });
    tcp.listen(PORT, inside);
    await once(tcp, 'listening');
    await this.network.attach({ instanceId: id, eni, inside, port: PORT });
    const node = { id, eni, inside, udp, received, tcp };
    this.nodes.push(node);
    return node;
  }

  async close(): Promise<void> {
    this.network.close();
    for (const { udp, tcp } of this.nodes) {
      udp.close();
      tcp.close();
    }
    await this.#addresses.release();
  }
}

let current: Rig | null = null;
async function newRig(faults: Partial<NetworkFaults> = {}): Promise<Rig> {
  current = new Rig(await allocateAddresses(), faults);
  return current;
}
afterEach(async () => {
  await current?.close();
  current = null;
});

const send = (from: Node, to: Node, text: string): void => from.udp.send(text, PORT, to.eni);

/** Repeats a datagram until it arrives. */
const sendUntil = (from: Node, to: Node, text: string) =>
  eventually(text, () => {
    send(from, to, text);
    return to.received.some((one) => one.text === text);
  });

describe('datagrams', WITH_ADDRESSES, () => {
  it("come from the sender's ENI, so that the receiver can reply", async () => {
    const rig = await newRig();
    const [a, b] = [await rig.add('i-a'), await rig.add('i-b')];
    send(a, b, 'ping');
    const ping = await eventually('ping', () => b.received[0]);
    expect(ping).toEqual({ text: 'ping', from: `${a.eni}:${PORT}` });
    b.udp.send('pong', PORT, a.eni);
    expect(await eventually('pong', () => a.received[0])).toEqual({ text: 'pong', from: `${b.eni}:${PORT}` });
  });

  it('are lost, duplicated, and delayed according to the faults', async () => {
    const faults = faultOptions({ network: { lossRate: 0.3, duplicateRate: 0.2, maxDelayMs: 20 } }).network;
    const rig = await newRig(faults);
    const a = await rig.add('i-a');
    const b = await rig.add('i-b');
    // The network draws the same random values.
    const rng = seededRng('network test');
    const counts = Array.from({ length: 300 }, () => deliveries(faults, rng).length);
    expect(counts.filter((count) => count === 0).length).toBeGreaterThan(50);
    expect(counts.filter((count) => count === 2).length).toBeGreaterThan(20);
    let expected = 0;
    for (const [i, count] of counts.entries()) {
      send(a, b, String(i));
      expected += count;
      // Send small groups, so that no socket buffer overflows.
      if (i % 20 === 19) await eventually('delivered', () => b.received.length === expected);
    }
    const wanted = counts.flatMap((count, i) => Array.from({ length: count }, () => i));
    expect(b.received.map(({ text }) => Number(text)).sort((x, y) => x - y)).toEqual(wanted);
  });

  it('do not cross a partition or reach a disconnected node until the network is restored', async () => {
    const rig = await newRig();
    const { network } = rig;
    const [a, b, c, d] = [await rig.add('i-a'), await rig.add('i-b'), await rig.add('i-c'), await rig.add('i-d')];
    const texts = (node: Node): string[] => node.received.map(({ text }) => text);
    network.partition([
      ['i-a', 'i-b'],
      ['i-c', 'i-d'],
    ]);
    // Each socket receives datagrams in order. So after the second one, the first one was dropped.
    send(a, c, 'no');
    await sendUntil(d, c, 'yes');
    send(c, a, 'no');
    await sendUntil(b, a, 'yes');
    network.heal();
    await sendUntil(a, c, 'healed');
    network.disconnect('i-b');
    expect(network.isDisconnected('i-b')).toBe(true);
    send(b, a, 'never');
    await sendUntil(c, a, 'last');
    expect([...texts(a), ...texts(c)]).not.toContain('no');
    expect(texts(a)).not.toContain('never');
  });

  it('from an address of no node are dropped', async () => {
    const rig = await newRig();
    const [a, b] = [await rig.add('i-a'), await rig.add('i-b')];
    const stranger = createSocket('udp4');
    await new Promise<void>((resolve) => stranger.send('hello', PORT, a.eni, () => resolve()));
    await sendUntil(b, a, 'known');
    stranger.close();
    expect(a.received.map(({ text }) => text)).not.toContain('hello');
  });

  it.each([{ lossRate: 1.5 }, { minDelayMs: 50, maxDelayMs: 10 }, { duplicateRate: Number.NaN }])(
    'reject invalid faults: %o',
    (network) => {
      expect(() => faultOptions({ network })).toThrow(RangeError);
    },
  );
});

describe('connections', WITH_ADDRESSES, () => {
  const dial = (from: Node, to: Node) => {
    const socket = connect({ host: to.eni, port: PORT, localAddress: from.inside });
    socket.on('error', () => {});
    let text = '';
    socket.on('data', (data) => (text += data.toString()));
    return { socket, text: () => text };
  };

  it("carry bytes both ways and show the caller's ENI", async () => {
    const rig = await newRig();
    const [a, b] = [await rig.add('i-a'), await rig.add('i-b')];
    const call = dial(a, b);
    call.socket.write('hello');
    await eventually('echo', () => call.text() === `${a.eni}\nhello`);
    call.socket.destroy();
  });

  it('are suspended during a partition, without an end or an error', async () => {
    const rig = await newRig();
    const { network } = rig;
    const [a, b] = [await rig.add('i-a'), await rig.add('i-b')];
    const call = dial(a, b);
    await eventually('greeting', () => call.text().includes('\n'));
    const before = call.text();
    network.partition([['i-a'], ['i-b']]);
    call.socket.write('lost');
    const late = dial(a, b);
    await once(late.socket, 'connect');
    // Use other nodes. Their round trip takes longer than that of the suspended connections.
    const c = await rig.add('i-c');
    const d = await rig.add('i-d');
    const control = dial(c, d);
    control.socket.write('x');
    await eventually('control echo', () => control.text().endsWith('x'));
    expect(call.text()).toBe(before);
    expect(late.text()).toBe('');
    expect([call.socket.destroyed, late.socket.destroyed]).toEqual([false, false]);
    for (const one of [call, late, control]) one.socket.destroy();
  });

  it('start their timeout once, however often the network changes during a partition', async () => {
    const rig = await newRig();
    const [a, b] = [await rig.add('i-a'), await rig.add('i-b')];
    const call = dial(a, b);
    await eventually('greeting', () => call.text().includes('\n'));
    const setTimeout = vi.spyOn(Stream.prototype, 'setTimeout');
    for (let change = 0; change < 12; change++) rig.network.partition([['i-a'], ['i-b']]);
    const starts = setTimeout.mock.calls.length;
    setTimeout.mockRestore();
    call.socket.destroy();
    expect(starts).toBe(1);
  });

  it('of unknown callers are closed', async () => {
    const rig = await newRig();
    const a = await rig.add('i-a');
    const socket = connect({ host: a.eni, port: PORT });
    socket.on('error', () => {});
    await once(socket, 'close');
    expect(socket.destroyed).toBe(true);
  });
});
