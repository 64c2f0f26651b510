/** Load balancers and CloudFormation. */
import assert from 'node:assert/strict';
import {
  CreateStackCommand,
  DeleteStackCommand,
  DescribeStacksCommand,
  UpdateStackCommand,
} from '@aws-sdk/client-cloudformation';
import { DescribeLaunchTemplatesCommand, DescribeSubnetsCommand } from '@aws-sdk/client-ec2';
import {
  type Action,
  CreateListenerCommand,
  CreateLoadBalancerCommand,
  CreateRuleCommand,
  CreateTargetGroupCommand,
  DeleteLoadBalancerCommand,
  DeleteTargetGroupCommand,
  DeregisterTargetsCommand,
  DescribeRulesCommand,
  DescribeTargetGroupAttributesCommand,
  DescribeTargetHealthCommand,
  RegisterTargetsCommand,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { GetParameterCommand } from '@aws-sdk/client-ssm';
import { ANSWERS, lambda, ROLE } from '@synkti/emulator/test/cloudformation/functions';
import { type Context, type Fact, rejects, suite } from '../fact.ts';
import { launchOf } from './ec2.ts';

async function subnetsOf({ clients }: Context) {
  const Filters = [{ Name: 'default-for-az', Values: ['true'] }];
  const { Subnets = [] } = await clients.ec2.send(new DescribeSubnetsCommand({ Filters }));
  return { VpcId: Subnets[0]?.VpcId, ids: Subnets.flatMap(({ SubnetId }) => SubnetId ?? []).slice(0, 2) };
}

async function groupOf(context: Context) {
  const { elbv2 } = context.clients;
  const { VpcId } = await subnetsOf(context);
  const { TargetGroups } = await elbv2.send(
    new CreateTargetGroupCommand({ Name: context.name(), Protocol: 'HTTP', Port: 80, VpcId, Tags: context.tags }),
  );
  const TargetGroupArn = TargetGroups?.[0]?.TargetGroupArn ?? '';
  context.onEnd(() => elbv2.send(new DeleteTargetGroupCommand({ TargetGroupArn })));
  return {
    TargetGroupArn,
    register: (Id: string) => elbv2.send(new RegisterTargetsCommand({ TargetGroupArn, Targets: [{ Id }] })),
    deregister: (Id: string) => elbv2.send(new DeregisterTargetsCommand({ TargetGroupArn, Targets: [{ Id }] })),
    health: async () => {
      const { TargetHealthDescriptions = [] } = await elbv2.send(new DescribeTargetHealthCommand({ TargetGroupArn }));
      return TargetHealthDescriptions.map(({ TargetHealth }) => `${TargetHealth?.State} ${TargetHealth?.Reason}`);
    },
  };
}

const fixed = (Order?: number): Action => ({
  Type: 'fixed-response',
  FixedResponseConfig: { StatusCode: '200' },
  ...(Order === undefined ? {} : { Order }),
});

/** Creates a stack. Returns functions that update it, delete it, and wait for its status. */
async function stackOf(context: Context, resources: object) {
  const { cloudformation } = context.clients;
  const StackName = context.name();
  const input = (Resources: object) => ({
    StackName,
    Tags: context.tags,
    Capabilities: ['CAPABILITY_IAM' as const],
    TemplateBody: JSON.stringify({ Resources }),
  });
  const { StackId } = await cloudformation.send(new CreateStackCommand(input(resources)));
  const remove = () => cloudformation.send(new DeleteStackCommand({ StackName: StackId }));
  const status = async () =>
    (await cloudformation.send(new DescribeStacksCommand({ StackName: StackId }))).Stacks?.[0]?.StackStatus;
  // The context repeats this until the stack is deleted.
  context.onEnd(async () => {
    await remove();
    assert.equal(await status(), 'DELETE_COMPLETE');
  });
  const until = (wanted: string) => context.eventually(wanted, status, (found) => found === wanted);
  await until('CREATE_COMPLETE');
  return {
    StackName,
    remove,
    until,
    update: (next: object) => cloudformation.send(new UpdateStackCommand(input(next))),
  };
}

export const STACKS: readonly Fact[] = [
  {
    name: 'elbv2: an unknown instance cannot be registered, and its deregistration succeeds',
    source: suite(
      'elbv2/check_register_target_invalid_id_fails.py, check_deregister_nonexistent_target_is_idempotent.py',
    ),
    run: async (context) => {
      const { register, deregister } = await groupOf(context);
      const message = "The following targets are not valid instances: 'i-12345678'";
      await rejects(register('i-12345678'), 'ValidationError', message);
      await deregister('i-12345678');
    },
  },
  {
    name: 'elbv2: targets drain for 300 s by default, but not in a group that no listener uses',
    source: suite('elbv2/check_deregister_target_draining_honors_delay.py'),
    launches: 'instance',
    run: async (context) => {
      const { TargetGroupArn, register, deregister, health } = await groupOf(context);
      const { Attributes = [] } = await context.clients.elbv2.send(
        new DescribeTargetGroupAttributesCommand({ TargetGroupArn }),
      );
      const delay = Attributes.find(({ Key }) => Key === 'deregistration_delay.timeout_seconds');
      assert.equal(delay?.Value, '300');
      const { id } = await launchOf(context);
      // Wait until the instance runs.
      await context.eventually(
        'registered',
        () =>
          register(id).then(
            () => true,
            () => false,
          ),
        Boolean,
      );
      assert.deepEqual(await health(), ['unused Target.NotInUse']);
      await deregister(id);
      assert.deepEqual(await health(), []);
    },
  },
  {
    name: 'elbv2: a rule has at most 5 conditions, 5 values over all conditions, and one fixed response',
    source: suite('elbv2/check_create_rule_condition_value_and_action_limits_rejected.py'),
    launches: 'load balancer',
    run: async (context) => {
      const { elbv2 } = context.clients;
      const { ids } = await subnetsOf(context);
      const { LoadBalancers } = await elbv2.send(
        new CreateLoadBalancerCommand({ Name: context.name(), Subnets: ids, Scheme: 'internal', Tags: context.tags }),
      );
      const LoadBalancerArn = LoadBalancers?.[0]?.LoadBalancerArn;
      context.onEnd(() => elbv2.send(new DeleteLoadBalancerCommand({ LoadBalancerArn })));
      const { Listeners } = await elbv2.send(
        new CreateListenerCommand({ LoadBalancerArn, Protocol: 'HTTP', Port: 80, DefaultActions: [fixed()] }),
      );
      const ListenerArn = Listeners?.[0]?.ListenerArn;
      const paths = (count: number) => ({
        Field: 'path-pattern',
        PathPatternConfig: { Values: Array.from({ length: count }, (_, index) => `/${index}`) },
      });
      const hosts = { Field: 'host-header', HostHeaderConfig: { Values: ['a.example', 'b.example', 'c.example'] } };
      const rule = (Conditions: object[], Actions = [fixed()]) =>
        elbv2.send(new CreateRuleCommand({ ListenerArn, Priority: 1, Conditions, Actions }));
      await rejects(
        rule([hosts, paths(3)]),
        'ValidationError',
        "A rule can only have '5' condition values and regex values",
      );
      const sources = Array.from({ length: 6 }, (_, index) => ({
        Field: 'http-header',
        HttpHeaderConfig: { HttpHeaderName: `x-${index}`, Values: ['1'] },
      }));
      await rejects(rule(sources), 'ValidationError', 'You can specify up to 5 conditions');
      await rejects(
        rule([paths(1)], [fixed(1), fixed(2)]),
        'InvalidLoadBalancerAction',
        "You cannot specify multiple of the following action type: 'fixed-response'",
      );
      await rule([hosts, paths(2)]);
      assert.equal((await elbv2.send(new DescribeRulesCommand({ ListenerArn }))).Rules?.length, 2);
    },
  },
  {
    name: 'cloudformation: a changed launch template gets version 2, and its default stays version 1',
    source: suite(
      'cloudformation__ec2/check_cfn_ec2_launch_template_in_place_new_version_retained_replacement_then_not_found.py',
    ),
    run: async (context) => {
      const { cloudformation, ec2 } = context.clients;
      const LaunchTemplateName = context.name();
      const resources = (InstanceType: string) => ({
        Template: {
          Type: 'AWS::EC2::LaunchTemplate',
          Properties: { LaunchTemplateName, LaunchTemplateData: { InstanceType } },
        },
      });
      const { StackName, update, remove, until } = await stackOf(context, resources('t3.nano'));
      await update(resources('t3.micro'));
      await until('UPDATE_COMPLETE');
      const { LaunchTemplates } = await ec2.send(
        new DescribeLaunchTemplatesCommand({ LaunchTemplateNames: [LaunchTemplateName] }),
      );
      const { LatestVersionNumber, DefaultVersionNumber } = LaunchTemplates?.[0] ?? {};
      assert.deepEqual([LatestVersionNumber, DefaultVersionNumber], [2, 1]);
      await remove();
      await until('DELETE_COMPLETE');
      await remove();
      await rejects(cloudformation.send(new DescribeStacksCommand({ StackName })), 'ValidationError');
    },
  },
  {
    name: 'cloudformation: after a failed Delete of a custom resource, its dependencies remain until the stack is deleted again',
    source: suite(
      'cloudformation__sns__sqs/check_custom_resource_failed_delete_response_leaves_its_dependson_queue_alive.py',
    ),
    run: async (context) => {
      const Name = context.name();
      const { remove, until } = await stackOf(context, {
        // Without the permission to write logs, the function leaves no log group.
        Role: { ...ROLE, Properties: { ...ROLE.Properties, Policies: [] } },
        Function: lambda(ANSWERS),
        Needed: { Type: 'AWS::SSM::Parameter', Properties: { Name, Type: 'String', Value: 'x' } },
        Thing: {
          Type: 'Custom::Thing',
          DependsOn: 'Needed',
          Properties: { ServiceToken: { 'Fn::GetAtt': ['Function', 'Arn'] }, Mode: 'fail-first-delete' },
        },
      });
      await remove();
      await until('DELETE_FAILED');
      const read = () => context.clients.ssm.send(new GetParameterCommand({ Name }));
      assert.equal((await read()).Parameter?.Value, 'x');
      await remove();
      await until('DELETE_COMPLETE');
      await rejects(read(), 'ParameterNotFound');
    },
  },
];
