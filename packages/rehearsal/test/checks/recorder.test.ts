import { createCloud } from '@synkti/aws/cloud';
import { expect, it } from 'vitest';
import { Recorder } from '../../src/checks/recorder.ts';
import { clientConfig } from '../../src/stage.ts';
import { startCluster } from '../cluster.ts';
import { ledgerOf } from '../story.ts';

it('reads incident reports when nodes write them, and lists invalid ones', async () => {
  const recorder = new Recorder();
  const { cloud, spec } = await startCluster(1, { onEvent: (event) => recorder.observe(event) });
  const aws = createCloud(clientConfig(cloud));
  const good = ledgerOf('i-a', 0, 1_000, 2_000);
  const put = (key: string, body: string) => aws.call({ op: 'putObject', bucket: spec.bucket, key, body }, 60_000);
  await put(`incidents/${good.id}.json`, JSON.stringify(good));
  await put('incidents/bad.json', '{"half": ');
  await put('incidents/other.json', '{}');
  await put('slots/1.json', '{}');
  const reports = recorder.events.flatMap((event) => (event.type === 'drain-report' ? [event.drainSteps.id] : []));
  expect(reports).toEqual([good.id]);
  expect(recorder.troubles).toHaveLength(2);
  aws.close();
  await cloud.stop();
});
