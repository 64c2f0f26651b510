import { specOf } from '@synkti/core/test/fixtures';
import { wallMs } from '@synkti/core/time';
import { expect, it } from 'vitest';
import { NOW_MS, opsNode, view } from '../scene.ts';

const { workloads, policy } = specOf();
const WORKERS = { desired: 2, workloads: workloads.map((workload) => ({ ...workload, targetGroupArns: [] })) };
const failedCheck = 'GET / on port 8080: status 503';

it('counts no slot as serving whose worker fails without a load balancer', () => {
  const { slots, issues } = view([opsNode(0, 1, { failedCheck }), opsNode(1)], { groups: [] }, WORKERS);
  expect(slots.map(({ state }) => state)).toEqual(['unhealthy', 'serving']);
  expect(issues.find(({ kind }) => kind === 'unhealthy')?.text).toContain(`health check of its agent: ${failedCheck}.`);
});

it('promises no new node if repairs are off', () => {
  const repair = { action: 'shared', workload: 'web', restarts: 0, atMs: wallMs(NOW_MS) } as const;
  const nodes = [0, 1].map((slot) => opsNode(slot, 1, { failedCheck, repair }));
  const { issues } = view(nodes, { groups: [] }, { ...WORKERS, policy: { ...policy, repair: false } });
  const text = issues.map((issue) => issue.text).join('\n');
  expect(text).toContain('failover.repair is off');
  expect(text).not.toContain('a new one');
});
