import assert from 'node:assert/strict';
import {
  DeleteParameterCommand,
  GetParameterCommand,
  LabelParameterVersionCommand,
  type ParameterTier,
  PutParameterCommand,
  SendCommandCommand,
} from '@aws-sdk/client-ssm';
import { inParallel } from '@synkti/aws/parallel';
import { type Context, type Fact, pause, rejects, suite } from '../fact.ts';

const RECORDED = 'sustinbebustin/understudy: docs/research/ssm-parameters.md';

/** Creates a parameter, and deletes it at the end. AWS throttles PutParameter early. */
async function parameterOf(context: Context, value: string, Tier?: ParameterTier) {
  const { ssm } = context.clients;
  const Name = `/${context.name()}/value`;
  const put = async (Value: string, more: object = {}) => {
    for (;;) {
      try {
        return await ssm.send(new PutParameterCommand({ Name, Value, Type: 'String', ...more }));
      } catch (error) {
        if (!/Throttling|TooManyUpdates/.test((error as Error).name)) throw error;
        await pause(1_000);
      }
    }
  };
  await put(value, { Tags: context.tags, ...(Tier === undefined ? {} : { Tier }) });
  context.onEnd(() => ssm.send(new DeleteParameterCommand({ Name })));
  return { Name, overwrite: (next: string, more: object = {}) => put(next, { Overwrite: true, ...more }) };
}

export const SSM: readonly Fact[] = [
  {
    name: 'ssm: a missing parameter has an error without a message',
    source: `${RECORDED} 2.2`,
    run: async ({ clients, name }) => {
      const error = await clients.ssm.send(new GetParameterCommand({ Name: `/${name()}` })).catch((reason) => reason);
      assert.equal(error.name, 'ParameterNotFound');
      assert.match(error.message, /^(UnknownError)?$/);
    },
  },
  {
    name: 'ssm: the size of a value counts characters, not bytes',
    source: `${RECORDED} 4.2`,
    run: async (context) => {
      const { overwrite } = await parameterOf(context, 'é'.repeat(2_049));
      const refusal = await overwrite('x'.repeat(4_097)).catch((reason) => reason);
      assert.equal(refusal.name, 'ValidationException');
      assert.match(refusal.message, /^Standard tier parameters support a maximum parameter value of 4096 characters\./);
    },
  },
  {
    name: 'ssm: the 101st version replaces the oldest one, unless that has a label',
    source: suite(
      'ssm/check_deep_secrets_and_params_parameter_version_ceiling_evicts_oldest_and_labelled_oldest_rejected.py',
    ),
    run: async (context) => {
      const { ssm } = context.clients;
      const { Name, overwrite } = await parameterOf(context, '1');
      // AWS accepts one change at a time.
      const atOnce = context.target.endpoint === null ? 1 : 11;
      await inParallel(Array.from({ length: 99 }), () => overwrite('x'), { atOnce });
      const label = (ParameterVersion: number) =>
        ssm.send(new LabelParameterVersionCommand({ Name, ParameterVersion, Labels: ['pinned'] }));
      await label(1);
      await rejects(overwrite('101'), 'ParameterMaxVersionLimitExceeded');
      await label(2);
      assert.equal((await overwrite('101')).Version, 101);
      await rejects(
        ssm.send(new GetParameterCommand({ Name: `${Name}:1` })),
        'ParameterVersionNotFound',
        `Systems Manager could not find version 1 of ${Name}. Verify the version and try again.`,
      );
      assert.equal((await ssm.send(new GetParameterCommand({ Name: `${Name}:pinned` }))).Parameter?.Version, 2);
    },
  },
  {
    name: 'ssm: a command for a tag without instances succeeds with no targets',
    source: suite('ssm/check_send_command_zero_target_invocations.py'),
    run: async ({ clients, name }) => {
      const { Command } = await clients.ssm.send(
        new SendCommandCommand({
          DocumentName: 'AWS-RunShellScript',
          Parameters: { commands: ['true'] },
          Targets: [{ Key: 'tag:synkti-conformance', Values: [name()] }],
        }),
      );
      assert.deepEqual([Command?.Status, Command?.TargetCount], ['Pending', 0]);
    },
  },
  {
    name: 'ssm: a command checks its document before its instances',
    source: suite('ssm/check_deploy_ssm_document_via_cloudformation_then_send_command.py'),
    run: async ({ clients, name }) => {
      const send = (DocumentName: string) =>
        clients.ssm.send(
          new SendCommandCommand({ DocumentName, InstanceIds: ['i-12345678'], Parameters: { commands: ['true'] } }),
        );
      await rejects(send(name()), 'InvalidDocument');
      await rejects(send('AWS-RunShellScript'), 'InvalidInstanceId', 'Instances not in a valid state for account');
    },
  },
];
