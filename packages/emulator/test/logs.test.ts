import {
  CloudWatchLogsClient,
  CreateLogStreamCommand,
  FilterLogEventsCommand,
  PutLogEventsCommand,
} from '@aws-sdk/client-cloudwatch-logs';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { startEmulator } from '../src/emulator.ts';
import type { AwsEmulator } from '../src/types.ts';

const place = { logGroupName: '/shop/output', logStreamName: 'web/i-1' };
let cloud: AwsEmulator;
let client: CloudWatchLogsClient;
beforeAll(async () => {
  cloud = await startEmulator({
    seed: 1,
    zones: [{ name: 'us-east-1a', subnetId: 'subnet-a' }],
    pools: [],
    machine: null,
  });
  client = new CloudWatchLogsClient({ endpoint: cloud.endpoint, region: cloud.region, credentials: cloud.userKeys });
});
afterAll(async () => {
  client.destroy();
  await cloud.stop();
});

const put = (...logEvents: { timestamp: number; message: string }[]) =>
  client.send(new PutLogEventsCommand({ ...place, logEvents }));

it('CloudWatch Logs requires a group and a stream, and returns events page by page', async () => {
  const create = () => client.send(new CreateLogStreamCommand(place));
  await expect(create()).rejects.toMatchObject({ name: 'ResourceNotFoundException' });
  cloud.logGroups.create(place.logGroupName);
  await expect(put({ timestamp: 1, message: 'a' })).rejects.toMatchObject({ name: 'ResourceNotFoundException' });
  await create();
  await expect(create()).rejects.toMatchObject({ name: 'ResourceAlreadyExistsException' });
  await put({ timestamp: 2, message: 'b' }, { timestamp: 3, message: 'c' });
  await put({ timestamp: 1, message: 'a' });
  const read = async (nextToken?: string) => {
    const query = { logGroupName: place.logGroupName, logStreamNamePrefix: 'web/', startTime: 1, endTime: 4, limit: 2 };
    const page = await client.send(new FilterLogEventsCommand({ ...query, nextToken }));
    return { messages: page.events?.map(({ message }) => message), nextToken: page.nextToken };
  };
  expect(await read()).toEqual({ messages: ['a', 'b'], nextToken: '2' });
  expect(await read('2')).toEqual({ messages: ['c'], nextToken: undefined });
});

it.each([
  ['events in the wrong order', [2, 1], 'a'],
  ['events of more than a day', [0, 86_400_001], 'a'],
  ['more than 1 MB', [0, 0], 'a'.repeat(524_263)],
])('CloudWatch Logs rejects %s', async (_what, times, message) => {
  const rejected = put(...times.map((timestamp) => ({ timestamp, message })));
  await expect(rejected).rejects.toMatchObject({ name: 'InvalidParameterException' });
});
