import { expect, it } from 'vitest';
import { Host } from './host.js';

it('a node that has never been healthy writes its failed check into a tag, and clears it when it serves', () => {
  const host = new Host();
  host.step();
  host.answer('findNodes', { ok: true, value: [] });
  const failedCheck = 'GET /health on port 8080: status 503';
  host.step({ type: 'workload', name: 'api', status: { health: 'starting', inFlight: 0, failedCheck } });
  expect(host.tagValues('synkti:failed-check')).toEqual([failedCheck]);
  host.answer('tagNode', { ok: true, value: null });
  host.health('healthy');
  host.pass(5_000, ({ call }) => (['registerTarget', 'tagNode'].includes(call.op) ? { ok: true, value: null } : null));
  expect(host.tagValues('synkti:failed-check')).toEqual([failedCheck, '']);
});
