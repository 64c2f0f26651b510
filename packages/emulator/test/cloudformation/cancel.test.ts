import {
  CancelUpdateStackCommand,
  CloudFormationClient,
  CreateStackCommand,
  UpdateStackCommand,
  waitUntilStackCreateComplete,
  waitUntilStackRollbackComplete,
} from '@aws-sdk/client-cloudformation';
import { GetParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { expect, onTestFinished, test } from 'vitest';
import { startEmulator } from '../../src/emulator.ts';
import { clientConfig } from '../endpoint.ts';

const StackName = 'Canceled';
const parameter = (Name: string, Value: unknown) => ({
  Type: 'AWS::SSM::Parameter',
  Properties: { Name, Type: 'String', Value },
});
const template = (Resources: object) => ({ StackName, TemplateBody: JSON.stringify({ Resources }) });

test('cancels an update, and restores what it has changed', async () => {
  const cloud = await startEmulator({
    seed: 'cloudformation',
    zones: [{ name: 'us-east-1a', subnetId: 'subnet-a' }],
    pools: [],
    launchDelayMs: 0,
    machine: null,
    stacks: { beforeResource: async (id) => void (id === 'Last' && (await cancel())) },
  });
  const [client, ssm] = [new CloudFormationClient(clientConfig(cloud)), new SSMClient(clientConfig(cloud))];
  onTestFinished(async () => {
    for (const one of [client, ssm]) one.destroy();
    await cloud.stop();
  });
  const cancel = (): Promise<unknown> => client.send(new CancelUpdateStackCommand({ StackName }));
  const waiting = { client, maxWaitTime: 120, minDelay: 0.02, maxDelay: 0.1 };
  const read = (Name: string) => ssm.send(new GetParameterCommand({ Name }));

  await client.send(new CreateStackCommand(template({ One: parameter('/one', 'old') })));
  await waitUntilStackCreateComplete(waiting, { StackName });
  await expect(cancel()).rejects.toThrow('cannot be called from current stack status');
  const changed = { One: parameter('/one', 'new'), Last: parameter('/last', { Ref: 'One' }) };
  await client.send(new UpdateStackCommand(template(changed)));
  await waitUntilStackRollbackComplete(waiting, { StackName });
  expect((await read('/one')).Parameter?.Value).toBe('old');
  await expect(read('/last')).rejects.toMatchObject({ name: 'ParameterNotFound' });
});
