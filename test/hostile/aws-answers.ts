import { createCloud } from '@synkti/aws/cloud';
import { startScriptedAws } from '@synkti/aws/test/scripted-aws';
import type { CloudCall } from '@synkti/core/cloud/calls';
import { launchRequest } from '@synkti/core/slots/launch';
import { specOf } from '@synkti/core/test/fixtures';
import type { Target } from './targets.ts';

const ID = 'i-0123456789abcdef0';
const CALLS: readonly (readonly [CloudCall, string])[] = [
  [
    { op: 'launch', request: launchRequest(specOf(), { slot: 0, generation: 1, attempt: 0 }) },
    `<CreateFleetResponse><fleetInstanceSet><item><instanceIds><item>${ID}</item></instanceIds></item></fleetInstanceSet><errorSet><item><errorCode>InsufficientInstanceCapacity</errorCode><errorMessage>none</errorMessage></item></errorSet></CreateFleetResponse>`,
  ],
  [
    { op: 'findNodes', cluster: 'web', clusterUid: 'e1', slot: null },
    `<DescribeInstancesResponse><reservationSet><item><instancesSet><item><instanceId>${ID}</instanceId><instanceState><name>running</name></instanceState><instanceType>m7g.large</instanceType><launchTime>2026-01-17T10:30:00.000Z</launchTime><placement><availabilityZone>us-east-1a</availabilityZone></placement><privateIpAddress>10.0.0.7</privateIpAddress><tagSet><item><key>synkti:slot</key><value>3</value></item><item><key>synkti:generation</key><value>17</value></item></tagSet></item></instancesSet></item></reservationSet></DescribeInstancesResponse>`,
  ],
  [{ op: 'readSlotRecord', bucket: 'bucket', slot: 3 }, '{"slot":3,"generation":2,"attempt":1}'],
  [{ op: 'readSpec', parameter: '/synkti/web/spec' }, '{"Parameter":{"Value":"{}","Version":3}}'],
];

/** Invalid responses of AWS. Each call of the agent's client must return a result or a classified error. */
export async function awsAnswers(): Promise<Target> {
  let answer = '';
  const aws = await startScriptedAws(() => ({ body: answer, headers: { etag: '"e1"' } }));
  const cloud = createCloud({
    region: 'us-east-1',
    endpoint: aws.endpoint,
    credentials: async () => ({ accessKeyId: 'AKIDEXAMPLE', secretAccessKey: 'secret' }),
  });
  return {
    name: 'AWS responses',
    samples: CALLS.map(([, body]) => Buffer.from(body)),
    share: 0.05,
    async take(input) {
      answer = input.toString('utf8');
      aws.calls.length = 0;
      let accepted = false;
      for (const [call] of CALLS) {
        const outcome = await cloud.call(call, 30_000);
        if (!outcome.ok && outcome.error.code === '') throw new Error(`${call.op} failed without a code`);
        accepted ||= outcome.ok;
      }
      return accepted;
    },
    async close() {
      cloud.close();
      await aws.close();
    },
  };
}
