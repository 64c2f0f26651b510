import { expect, it } from 'vitest';
import type { Outcome } from '../../../cloud/calls.ts';
import { Host, type OpenCall } from '../host.ts';

const accept = ({ call }: OpenCall): Outcome | null => (call.op === 'tagNode' ? { ok: true, value: null } : null);

it('names a workload that exits repeatedly in a tag, until it runs', () => {
  const host = new Host();
  host.serve();
  host.pass(5_000, accept);
  const report = (exits: number) =>
    host.step({ type: 'workload', name: 'api', status: { health: 'unhealthy', inFlight: 0, exits } });
  report(4);
  host.pass(60_000, accept);
  expect(host.tagValues('synkti:crash-loop')).toEqual([]);
  report(5);
  host.pass(60_000, accept);
  expect(host.tagValues('synkti:crash-loop')).toEqual(['api']);
  host.step({ type: 'workload', name: 'api', status: { health: 'healthy', inFlight: 0 } });
  host.pass(60_000, accept);
  expect(host.tagValues('synkti:crash-loop')).toEqual(['api', '']);
});
