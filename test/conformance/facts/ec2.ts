import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import {
  CreateFleetCommand,
  CreateLaunchTemplateCommand,
  CreateLaunchTemplateVersionCommand,
  CreateTagsCommand,
  DeleteLaunchTemplateCommand,
  DescribeFleetsCommand,
  DescribeInstanceStatusCommand,
  DescribeInstancesCommand,
  DescribeLaunchTemplatesCommand,
  DescribeTagsCommand,
  RunInstancesCommand,
  type RunInstancesCommandInput,
  TerminateInstancesCommand,
} from '@aws-sdk/client-ec2';
import { GetParameterCommand } from '@aws-sdk/client-ssm';
import { type Context, type Fact, rejects, suite } from '../fact.ts';

const TYPE = 't3.nano';
const IMAGE = '/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-x86_64';

/** Returns an Amazon Linux image. An emulator without AWS's public parameters accepts any image. */
const imageOf = ({ clients }: Context): Promise<string> =>
  clients.ssm.send(new GetParameterCommand({ Name: IMAGE })).then(
    ({ Parameter }) => Parameter?.Value ?? '',
    () => 'ami-0abcdef1234567890',
  );

/**
 * Launches one instance, and returns a function that repeats the call with the same token. Terminates the instance at
 * the end.
 */
export async function launchOf(context: Context) {
  const { ec2 } = context.clients;
  const input: RunInstancesCommandInput = {
    ImageId: await imageOf(context),
    InstanceType: TYPE,
    MinCount: 1,
    MaxCount: 1,
    ClientToken: randomUUID(),
    TagSpecifications: [{ ResourceType: 'instance', Tags: context.tags }],
  };
  const launch = async (more: Partial<RunInstancesCommandInput> = {}): Promise<string> => {
    const { Instances } = await ec2.send(new RunInstancesCommand({ ...input, ...more }));
    const id = Instances?.[0]?.InstanceId ?? '';
    context.onEnd(() => ec2.send(new TerminateInstancesCommand({ InstanceIds: [id] })));
    return id;
  };
  return { id: await launch(), launch };
}

async function templateOf(context: Context) {
  const { ec2 } = context.clients;
  const { LaunchTemplate } = await ec2.send(
    new CreateLaunchTemplateCommand({
      LaunchTemplateName: context.name(),
      LaunchTemplateData: { InstanceType: TYPE, ImageId: await imageOf(context) },
      TagSpecifications: [{ ResourceType: 'launch-template', Tags: context.tags }],
    }),
  );
  const id = LaunchTemplate?.LaunchTemplateId ?? '';
  const remove = () => ec2.send(new DeleteLaunchTemplateCommand({ LaunchTemplateId: id }));
  return { id, remove };
}

const MISMATCH = 'Arguments on this idempotent request are inconsistent with arguments used in previous request(s).';

export const EC2: readonly Fact[] = [
  {
    name: 'ec2: a client token launches one instance, also after a call with other parameters',
    source: suite('ec2/check_run_instances_client_token_with_changed_parameters_rejected.py'),
    launches: 'instance',
    run: async (context) => {
      const { id, launch } = await launchOf(context);
      assert.equal(await launch(), id);
      await rejects(launch({ InstanceType: 't3.micro' }), 'IdempotentParameterMismatch', MISMATCH);
      await rejects(launch({ MaxCount: 2 }), 'IdempotentParameterMismatch', MISMATCH);
      assert.equal(await launch(), id);
    },
  },
  {
    name: 'ec2: a terminated instance can be terminated again, and described',
    source: suite('ec2/check_instance_terminate_idempotent.py'),
    launches: 'instance',
    run: async (context) => {
      const { ec2 } = context.clients;
      const { id } = await launchOf(context);
      const InstanceIds = [id];
      const terminate = () => ec2.send(new TerminateInstancesCommand({ InstanceIds })).catch((reason) => reason);
      // EC2 may not know a new instance for a while.
      await context.eventually('terminated', terminate, (answer) => 'TerminatingInstances' in answer);
      await context.eventually(
        'described as terminated',
        () => ec2.send(new DescribeInstancesCommand({ InstanceIds })),
        ({ Reservations }) => Reservations?.[0]?.Instances?.[0]?.State?.Name === 'terminated',
      );
      const { TerminatingInstances } = await terminate();
      assert.equal(TerminatingInstances[0].CurrentState.Name, 'terminated');
    },
  },
  {
    name: 'ec2: one unknown instance fails a whole DescribeInstanceStatus, and a malformed ID has its own error',
    source: suite(
      'ec2/check_instance_malformed_id_error.py, check_istat_status_record_absent_while_pending_climbs_through_initializing_to_ok.py',
    ),
    run: async ({ clients }) => {
      const status = (id: string) => clients.ec2.send(new DescribeInstanceStatusCommand({ InstanceIds: [id] }));
      await rejects(status('i-12345678'), 'InvalidInstanceID.NotFound', "The instance ID 'i-12345678' does not exist");
      await rejects(
        clients.ec2.send(new DescribeInstancesCommand({ InstanceIds: ['i-not-a-valid-id'] })),
        'InvalidInstanceID.Malformed',
        'Invalid id: "i-not-a-valid-id"',
      );
    },
  },
  {
    name: 'ec2: a missing template version launches nothing, and a deleted template has two messages',
    source: suite(
      'ec2/check_ltver_launch_naming_a_nonexistent_template_version_rejected.py, check_ec2_run_from_launch_template.py',
    ),
    run: async (context) => {
      const { ec2 } = context.clients;
      const { id, remove } = await templateOf(context);
      const run = (Version: string) =>
        ec2.send(
          new RunInstancesCommand({ LaunchTemplate: { LaunchTemplateId: id, Version }, MinCount: 1, MaxCount: 1 }),
        );
      const version = new CreateLaunchTemplateVersionCommand({
        LaunchTemplateId: id,
        SourceVersion: '1',
        LaunchTemplateData: { InstanceType: 't3.micro' },
      });
      const { LaunchTemplateVersion } = await ec2.send(version);
      const { InstanceType, ImageId } = LaunchTemplateVersion?.LaunchTemplateData ?? {};
      assert.deepEqual([LaunchTemplateVersion?.VersionNumber, InstanceType], [2, 't3.micro']);
      assert.match(ImageId ?? '', /^ami-/);
      await rejects(
        run('3'),
        'InvalidLaunchTemplateId.VersionNotFound',
        `Could not find the specified version 3 for the launch template with ID ${id}.`,
      );
      await remove();
      await rejects(
        ec2.send(new DescribeLaunchTemplatesCommand({ LaunchTemplateIds: [id] })),
        'InvalidLaunchTemplateId.NotFound',
        'At least one of the launch templates specified in the request does not exist.',
      );
      await rejects(
        run('1'),
        'InvalidLaunchTemplateId.NotFound',
        `The specified launch template, with template ID ${id}, does not exist.`,
      );
    },
  },
  {
    name: 'ec2: five simultaneous CreateTags calls lose no tag, and the 51st tag changes nothing',
    source: suite(
      'ec2/check_concurrent_create_tags_on_the_same_resource_do_not_lose_updates.py, check_keypair_create_tags_past_fifty_tags_rejected.py',
    ),
    run: async (context) => {
      const { ec2 } = context.clients;
      const { id, remove } = await templateOf(context);
      context.onEnd(remove);
      const tag = (...keys: string[]) =>
        ec2.send(new CreateTagsCommand({ Resources: [id], Tags: keys.map((Key) => ({ Key, Value: 'x' })) }));
      const keys = async (): Promise<string[]> => {
        const Filters = [{ Name: 'resource-id', Values: [id] }];
        const { Tags = [] } = await ec2.send(new DescribeTagsCommand({ Filters }));
        return Tags.flatMap(({ Key }) => Key ?? []);
      };
      const five = ['a', 'b', 'c', 'd', 'e'];
      await Promise.all(five.map((key) => tag(key)));
      await context.eventually('five tags', keys, (found) => five.every((key) => found.includes(key)));
      await tag(...Array.from({ length: 44 }, (_, index) => `more-${index}`));
      await rejects(
        tag('one-too-many'),
        'TagLimitExceeded',
        'The resultant tag set must not have more than 50 user tags.',
      );
      await tag('a');
      const found = await context.eventually('50 tags', keys, ({ length }) => length === 50);
      assert(!found.includes('one-too-many'));
    },
  },
  {
    name: 'ec2: tag keys of AWS are reserved, and an unknown VPC ID is not valid',
    source: suite('ec2/check_tags_validation_boundaries.py'),
    run: async (context) => {
      const { ec2 } = context.clients;
      const { id, remove } = await templateOf(context);
      context.onEnd(remove);
      const tag = (resource: string, Key: string) =>
        ec2.send(new CreateTagsCommand({ Resources: [resource], Tags: [{ Key, Value: 'x' }] }));
      await rejects(
        tag(id, 'aws:reserved-key'),
        'InvalidParameterValue',
        "Value ( aws:reserved-key ) for parameter key is invalid. Tag keys starting with 'aws:' are reserved for internal use",
      );
      await rejects(tag('vpc-0123456789abcdef0', 'k'), 'InvalidID', "The ID 'vpc-0123456789abcdef0' is not valid");
    },
  },
  {
    name: 'ec2: a dry run of CreateFleet does not read the template, and an override has a type or requirements',
    source: suite(
      'ec2/check_create_fleet_contract.py, check_create_fleet_overrides_instance_type_and_requirements_conflict_rejected.py',
    ),
    run: async (context) => {
      const { ec2 } = context.clients;
      const { id, remove } = await templateOf(context);
      context.onEnd(remove);
      const fleet = (LaunchTemplateId: string, more: object, Overrides: object[] = []) =>
        ec2.send(
          new CreateFleetCommand({
            Type: 'instant',
            TargetCapacitySpecification: { TotalTargetCapacity: 1, DefaultTargetCapacityType: 'on-demand' },
            LaunchTemplateConfigs: [{ LaunchTemplateSpecification: { LaunchTemplateId, Version: '1' }, Overrides }],
            ...more,
          }),
        );
      const dry = fleet('lt-0123456789abcdef0', { DryRun: true });
      await rejects(dry, 'DryRunOperation', 'Request would have succeeded, but DryRun flag is set.');
      const InstanceRequirements = { VCpuCount: { Min: 1 }, MemoryMiB: { Min: 512 } };
      await rejects(
        fleet(id, {}, [{ InstanceType: TYPE, InstanceRequirements }]),
        'InvalidParameterValue',
        'You can specify either InstanceRequirements or InstanceType, but not both. Remove either InstanceRequirements or InstanceType, and try again.',
      );
    },
  },
  {
    name: 'ec2: an unknown fleet is not found',
    source: suite('ec2/check_op_contract_describe_fleets.py'),
    run: async ({ clients }) => {
      const id = `fleet-${randomUUID()}`;
      await rejects(
        clients.ec2.send(new DescribeFleetsCommand({ FleetIds: [id] })),
        'InvalidFleetId.NotFound',
        `The FleetId(s) ${id} do not exist.`,
      );
    },
  },
];
