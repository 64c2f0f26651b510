import { whatHappened } from '@synkti/cli/test/internals';
import { parseReport } from '@synkti/client/incidents';
import { NO_PRICES } from '@synkti/client/prices';
import { incidentOf } from '@synkti/client/test/internals';
import { expect, it } from 'vitest';
import { play } from './story/play.ts';

it('names a full disk in the status, and in the report of the replaced node', async () => {
  const world = await play(`cluster defaults=off nodes=2
    4m sicken slot=0 disk
    6m expect status ~ full-disk: Slot 0, i-\\w+: The disk of / is full
    20m expect status !~ disk
    20m expect serving = 2`);
  const facts = { nowMs: 0, nodes: [], launches: new Map(), prices: NO_PRICES, attempts: [] };
  const reports = world.s3
    .under('incidents/')
    .flatMap((key) => parseReport(world.s3.objects.get(key)?.body ?? '') ?? []);
  expect(reports.map((report) => whatHappened(incidentOf(report, facts)))).toEqual([
    expect.stringContaining('although it was restarted. The disk of / was full.'),
  ]);
});
