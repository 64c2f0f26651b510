import { expect, it } from 'vitest';
import { failedCheckTag, splitFailedCheck } from '../../../cloud/tags.ts';
import { Host } from '../host.ts';

it('a node that cannot pull its image says so in the same tag', () => {
  const host = new Host();
  host.step();
  host.answer('findNodes', { ok: true, value: [] });
  for (const lastExit of ['the container exited with code 1', 'cannot pull the image shop:1: not found']) {
    host.step({ type: 'workload', name: 'api', status: { health: 'unhealthy', inFlight: 0, exits: 1, lastExit } });
  }
  expect(host.tagValues('synkti:failed-check')).toEqual(['cannot pull the image shop:1: not found']);
});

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

it('names a full disk only while a workload fails, and within the length of a tag', () => {
  const host = new Host();
  host.step();
  host.answer('findNodes', { ok: true, value: [] });
  host.step({ type: 'disk', fullDisk: '/var/lib/docker' });
  expect(host.tagValues('synkti:failed-check')).toEqual([]);
  const failedCheck = 'x'.repeat(300);
  host.step({ type: 'workload', name: 'api', status: { health: 'starting', inFlight: 0, failedCheck } });
  const [tag] = host.tagValues('synkti:failed-check');
  expect(tag).toHaveLength(256);
  expect(splitFailedCheck(tag)).toEqual({
    check: 'x'.repeat(219),
    fullDisk: '/var/lib/docker',
    hasCanaryFailed: false,
  });
});

it('reads back each combination of a check, a full disk, and a failed canary', () => {
  for (const check of [null, 'GET /: 503; no database'])
    for (const fullDisk of [null, '/'])
      for (const hasCanaryFailed of [false, true]) {
        const parts = { check, fullDisk, hasCanaryFailed };
        expect(splitFailedCheck(failedCheckTag(parts))).toEqual(parts);
      }
});
