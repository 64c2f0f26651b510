import type { WorkloadHealth } from '@synkti/core/gossip/member';
import { expect, it } from 'vitest';
import { createWorkloads } from '../../host/workloads.ts';

function running() {
  const drivers: ((health: WorkloadHealth) => void)[] = [];
  const seen: WorkloadHealth[] = [];
  const workloads = createWorkloads({
    names: ['a'],
    createDriver: (_name, onHealth) => {
      drivers.push(onHealth);
      const requests = async () => ({ inFlight: 0 });
      return { start: () => onHealth('starting'), stop: () => {}, requests, close: async () => {} };
    },
    onStatus: (_name, { health }) => seen.push(health),
  });
  workloads.start('a');
  drivers[0]?.('healthy');
  seen.length = 0;
  return { workloads, drivers, seen };
}

it('starts a new program when the old one has ended, and reports it as unhealthy until it is healthy', async () => {
  const { workloads, drivers, seen } = running();
  workloads.restart('a', 100);
  expect(drivers).toHaveLength(1);
  drivers[0]?.('stopped');
  drivers[1]?.('healthy');
  expect(seen).toEqual(['unhealthy', 'unhealthy', 'healthy']);
  await workloads.close();
});

it('starts no new program if the node drains during the restart', async () => {
  const { workloads, drivers, seen } = running();
  workloads.restart('a', 100);
  workloads.stop('a', 100);
  drivers[0]?.('stopped');
  expect([drivers.length, seen.at(-1)]).toEqual([1, 'stopped']);
  await workloads.close();
});
