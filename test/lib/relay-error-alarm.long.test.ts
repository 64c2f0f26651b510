/** From the responses of a broken engine, through real relays and the emulator's CloudWatch, to the construct's alarm. */
import { setTimeout as sleep } from 'node:timers/promises';
import { CloudWatchClient } from '@aws-sdk/client-cloudwatch';
import { errorPublisher } from '@synkti/agent/relay/error-metrics';
import { AffinityRelays, listOf } from '@synkti/agent/test/relay/affinity-setup';
import { ask, chat, listen } from '@synkti/agent/test/relay/setup';
import { readAlarms } from '@synkti/aws/alarms';
import { deploy, startEmulator } from '@synkti/emulator';
import { clientConfig, LlmEngine } from '@synkti/rehearsal/test/internals';
import { Template } from 'aws-cdk-lib/assertions';
import { expect, it } from 'vitest';
import { AnswerRelay, SynktiCluster } from '../../lib/index.ts';
import { complaints, newStack, WEB } from './synth.ts';

function synthAlarm() {
  const { stack, vpc } = newStack();
  const deployment = { serverErrorAlarm: true };
  const cluster = new SynktiCluster(stack, 'Model', { vpc, workload: WEB, clusterName: 'model', deployment });
  for (const id of ['Relay', 'Second']) new AnswerRelay(stack, id, { cluster, affinity: true });
  const template = Template.fromStack(stack);
  const textOf = (type: string): string => JSON.stringify(template.findResources(type)).replaceAll('\\', '');
  const alarms = Object.entries(template.findResources('AWS::CloudWatch::Alarm'));
  const [id, alarm] = alarms.find(([name]) => name.includes('RelayedServerErrors')) ?? [];
  expect(textOf('AWS::SSM::Parameter')).toContain(`{"Ref":"${id}"}`);
  expect(textOf('AWS::SSM::Parameter')).toContain('"ENGINES_CLUSTER":"model"');
  expect(textOf('AWS::IAM::Role')).toContain('{"cloudwatch:namespace":"Synkti/Relay"}');
  expect(complaints(stack)).toEqual([]);
  return { Type: alarm?.Type, Properties: { ...alarm?.Properties, AlarmName: 'errors' } };
}

it('one broken engine of eight fires the alarm of its deployment, and fails no client', async ({ onTestFinished }) => {
  const zones = [{ name: 'us-east-1a', subnetId: 'subnet-a' }];
  const cloud = await startEmulator({ seed: 1, zones, pools: [], machine: null, timeScale: 100 });
  const stack = await deploy({ template: { Resources: { Alarm: synthAlarm() } }, stackName: 'Test' }, cloud);
  const config = clientConfig(cloud);
  const client = new CloudWatchClient(config);
  const publish = errorPublisher('model', { ...config, credentials: client.config.credentials });
  const servers = Array.from({ length: 8 }, () => new LlmEngine(Number.POSITIVE_INFINITY).server);
  servers[0]?.removeAllListeners('request').on('request', (_, response) => response.writeHead(500).end('{}'));
  const urls = await Promise.all(servers.map(listen));
  let published = 0;
  const relays = await new AffinityRelays(
    urls[1] ?? '',
    async () => listOf(urls),
    async (report) => {
      await publish(report).finally(() => {
        published += report.requests;
      });
    },
  ).add(1);
  onTestFinished(async () => {
    await relays.close();
    for (const server of servers) server.close().closeAllConnections();
    client.destroy();
    stack.close();
    await cloud.stop();
  });
  await relays.reach(8);
  for (const minute of [1, 2]) {
    for (let task = 0; task < 40; task++)
      expect(await ask(relays.url(0), chat(`Task ${minute} ${task}`, { max_tokens: 3 }))).toMatchObject({
        status: 200,
        error: null,
      });
    while (published < 40 * minute) await sleep(50);
    cloud.alarms.endMinute();
  }
  expect(await readAlarms(client, ['errors'], { abortSignal: new AbortController().signal })).toMatchObject([
    { isFiring: true },
  ]);
});
