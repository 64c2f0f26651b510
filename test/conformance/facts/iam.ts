import assert from 'node:assert/strict';
import { type ContextEntry, SimulateCustomPolicyCommand } from '@aws-sdk/client-iam';
import { type Fact, suite } from '../fact.ts';

export const IAM: readonly Fact[] = [
  {
    name: 'iam: the simulator denies a call without the key of a condition, and reports the key as missing',
    source: suite('iam/check_simulate_condition_key_context_entries.py'),
    run: async ({ clients }) => {
      const statement = {
        Effect: 'Allow',
        Action: 's3:ListBucket',
        Resource: '*',
        Condition: { IpAddress: { 'aws:SourceIp': '192.0.2.0/24' } },
      };
      const simulate = async (...ContextEntries: ContextEntry[]) => {
        const { EvaluationResults } = await clients.iam.send(
          new SimulateCustomPolicyCommand({
            PolicyInputList: [JSON.stringify({ Version: '2012-10-17', Statement: statement })],
            ActionNames: ['s3:ListBucket'],
            ContextEntries,
          }),
        );
        return EvaluationResults?.map((result) => [result.EvalDecision, ...(result.MissingContextValues ?? [])]);
      };
      const from = (address: string): ContextEntry => ({
        ContextKeyName: 'aws:SourceIp',
        ContextKeyType: 'ip',
        ContextKeyValues: [address],
      });
      assert.deepEqual(await simulate(), [['implicitDeny', 'aws:SourceIp']]);
      assert.deepEqual(await simulate(from('192.0.2.1')), [['allowed']]);
      assert.deepEqual(await simulate(from('198.51.100.1')), [['implicitDeny']]);
    },
  },
];
