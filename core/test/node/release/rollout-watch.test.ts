import { expect, it } from 'vitest';
import { nextSpec, OLD, recordOf } from '../../release/fixtures.ts';
import { Scene } from '../health/health-scene.ts';

it('records the start of a rollout when the node has met the peers that EC2 lists', () => {
  const scene = new Scene({ ...nextSpec(), deployment: { bakeTimeMs: 60_000 } }, recordOf(OLD));
  scene.host.state.release.expectsPeers = true;
  expect(scene.record?.rollout).toBeUndefined();
  scene.pass(3);
  expect(scene.record?.rollout).toBeDefined();
});
