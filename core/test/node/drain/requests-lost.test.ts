import { expect, it } from 'vitest';
import type { Outcome } from '../../../cloud/calls.ts';
import { Host } from '../host.ts';

const OK: Outcome = { ok: true, value: null };

it.each([
  ['requests', 3, false, 3],
  ['connections, which may be idle', 0, true, null],
  ['the connections of counted requests', 2, true, 2],
])('reports what is lost if the workload ends with three %s', (_, counted, countsConnections, lost) => {
  const host = new Host();
  host.serve();
  host.health('healthy', counted);
  host.interrupt(20_000);
  let killed = false;
  host.pass(19_000, ({ call }) => {
    const stopping = host.done('stop-workload').length > 0;
    if (!killed) {
      killed = stopping;
      host.step({ type: 'workload', name: 'api', status: { health: 'healthy', inFlight: 3, countsConnections } });
      if (stopping) host.health('stopped');
    }
    return call.op === 'deregisterTarget' || call.op === 'putObject' || call.op === 'tagNode' ? OK : null;
  });
  const bodies = host.calls('putObject').map((call) => (call.op === 'putObject' ? call.body : ''));
  expect(bodies.filter((body) => body.includes(`"requestsLost":${lost}`)).length).toBeGreaterThan(0);
});
