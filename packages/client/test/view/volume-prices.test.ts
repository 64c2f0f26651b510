import { statusJson, statusText } from '@synkti/cli/test/internals';
import { specOf } from '@synkti/core/test/fixtures';
import { pictureOf } from '@synkti/live-page';
import { around } from '@synkti/live-page/test/ui-scene';
import pc from 'picocolors';
import { expect, it } from 'vitest';
import type { OpsNode } from '../../src/view/answers.ts';
import { NOW_MS, opsNode, view } from '../scene.ts';

const rootVolume = { deviceName: '/dev/xvda', sizeGiB: 220, iops: 3_000, throughput: 125, maxThroughput: 1_000 };

/** Shows two Spot nodes of $0.03 an hour, and an On-Demand node. */
function shown(change: Partial<OpsNode>) {
  const nodes = [opsNode(0, 1, change), opsNode(1), opsNode(2, 1, { ...change, lifecycle: 'on-demand' })];
  const seen = view(nodes, {}, { launch: { ...specOf().launch, rootVolume } });
  const state = { ...around, view: seen, removedNodes: [], losses: [], lines: [], healthy: new Map() };
  return {
    text: statusText(seen, { width: 120, colors: pc.createColors(false), all: true, endpoint: null }),
    json: statusJson(seen),
    page: JSON.stringify(pictureOf(state, NOW_MS)),
  };
}

it('adds the volume that a node has for --disk to its price', () => {
  // The volume has 730 GiB, which cost $0.08 an hour.
  const { text, json, page } = shown({ diskGiB: 500 });
  expect(text).toMatch(/2 spot, \$0\.140*\/h with volumes/);
  expect(text).toContain('0.1100');
  expect(page).toMatch(/"\$0\.140*\/h","note":"with volumes"/);
  expect(page).toMatch(/\$0\.110*\/h with its volume/);
  expect(json).toMatchObject({ spotUsdPerHour: 0.06, spotVolumesUsdPerHour: 0.08 });
  expect(json.nodes[0]).toMatchObject({ usdPerHour: 0.03, volumeUsdPerHour: 0.08 });
});

it('shows only the instances if all nodes have the usual volume', () => {
  const all = shown({});
  expect(all.text).toMatch(/2 spot, \$0\.060*\/h/);
  expect(JSON.stringify(all)).not.toMatch(/volume/i);
});
