import { createServer } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { AddressBlock, allocateAddresses, PORTS_PER_RUN } from '../src/address.ts';
import { occupy } from '../src/loopback.ts';

describe('addresses of a run', () => {
  it('gives simultaneous runs different blocks, and reuses released blocks', async () => {
    const first = await allocateAddresses({ blocks: [200, 202] });
    const second = await allocateAddresses({ blocks: [200, 202] });
    expect([first.block, second.block]).toEqual([200, 202]);
    await expect(allocateAddresses({ blocks: [200, 202] })).rejects.toThrow(/2 loopback blocks are in use/);
    await first.release();
    const third = await allocateAddresses({ blocks: [200, 202] });
    expect(third.block).toBe(200);
    await Promise.all([second.release(), third.release()]);
  });

  it('never returns an address twice, and reports when all are in use', async () => {
    const addresses = new AddressBlock(204, createServer(), Number.POSITIVE_INFINITY);
    const seen = new Set<string>();
    for (let i = 0; i < 250; i++) seen.add(addresses.nextBalancer());
    expect(seen.size).toBe(250);
    expect(() => addresses.nextBalancer()).toThrow(/load balancers/);
    let nodes = 0;
    for (let zone = 0; zone < 16; zone++) {
      for (;;) {
        try {
          const { eni, inside } = addresses.nextNode(zone);
          if (inside !== eni.replace('127.204.', '127.205.')) throw new Error(`${inside} does not match ${eni}`);
          seen.add(eni);
          nodes++;
        } catch (error) {
          expect(error).toMatchObject({ code: 'ADDRESSES_USED_UP' });
          break;
        }
      }
    }
    expect(nodes).toBeGreaterThan(16 * 3000);
    expect(seen.size).toBe(250 + nodes);
    expect(() => addresses.nextNode(16)).toThrow(/zones/);
    await addresses.release();
  });

  it('has different ports in each run, and uses them again', async () => {
    const [one, other] = [await allocateAddresses({ blocks: [206] }), await allocateAddresses({ blocks: [208] })];
    const ports = Array.from({ length: PORTS_PER_RUN }, () => one.nextPort());
    expect(new Set(ports).size).toBe(PORTS_PER_RUN);
    expect(ports).not.toContain(other.nextPort());
    expect(one.nextPort()).toBe(ports[0]);
    await Promise.all([one.release(), other.release()]);
  });

  const running = (privateIp: string | null) => ({ record: { state: 'running', privateIp: privateIp ?? '' } });

  it('reuses an alias only after its node has terminated', () => {
    const addresses = new AddressBlock(64, createServer(), 2);
    const first = addresses.allocate(0, [], []);
    const second = addresses.allocate(5, [], [running(first)]);
    expect([first, second, addresses.nextBalancer()]).toEqual(['127.64.1.10', '127.64.1.11', '127.64.1.2']);
    expect(addresses.allocate(0, [], [running(first), running(second)])).toBeNull();
    expect(addresses.allocate(0, [], [running(first)])).toBe(second);
  });

  it('avoids the ports of other programs and nodes on the shared address', async () => {
    const own = await allocateAddresses();
    onTestFinished(() => own.release());
    const addresses = new AddressBlock(own.block, createServer(), 0);
    const eni = addresses.allocate(0, [80], []) ?? '';
    const taken = addresses.portsOf(eni).get(80) ?? 0;
    const other = await occupy(addresses.insideOf(eni), taken);
    await addresses.secure(eni).finally(() => other.close());
    expect(addresses.portsOf(eni).get(80)).toBeGreaterThan(taken);
    const greedy = addresses.allocate(0, [...Array(PORTS_PER_RUN).keys()], [running(eni)]) ?? '';
    await expect(addresses.secure(greedy)).rejects.toThrow(/200 ports .* are in use. Start fewer nodes/);
  });
});
