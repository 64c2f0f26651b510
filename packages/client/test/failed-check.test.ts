/** `status` shows the last failed health check of a node, whether its agent or the load balancer sent it. */

import { TARGET_GROUP } from '@synkti/core/test/fixtures';
import { expect, it } from 'vitest';
import { idOf, opsNode, target, view } from './scene.ts';

const textsOf = (...scene: Parameters<typeof view>): string[] => view(...scene).issues.map(({ text }) => text);
const failedCheck = 'GET /health on port 8080: status 500';

it('shows why a node has never been healthy', () => {
  expect(textsOf([opsNode(0, 1, { phase: null, failedCheck })])).toContain(
    `Slot 0, ${idOf(0)}, is not healthy yet. Its last check: ${failedCheck}.`,
  );
});

it("shows the agent's check of a node that the load balancer still considers healthy", () => {
  expect(textsOf([opsNode(0, 1, { failedCheck })])).toContain(
    `Slot 0, ${idOf(0)}, fails the health check of its agent: ${failedCheck}.`,
  );
});

it('shows the check of the load balancer', () => {
  const node = opsNode(0);
  const targets = [{ ...target(node, 'unhealthy', 'Health checks failed with these codes: [500]'), failedCheck }];
  expect(textsOf([node], { groups: [{ arn: TARGET_GROUP, targets }] })).toContain(
    `Slot 0, ${idOf(0)}, runs but is not healthy: ${failedCheck}.`,
  );
});
