import {
  type Action,
  type ActionTypeEnum,
  CreateListenerCommand,
  CreateLoadBalancerCommand,
  type CreateLoadBalancerCommandInput,
  CreateRuleCommand,
  CreateTargetGroupCommand,
  DeleteListenerCommand,
  DeleteLoadBalancerCommand,
  DeleteRuleCommand,
  DeleteTargetGroupCommand,
  ModifyListenerCommand,
  ModifyLoadBalancerAttributesCommand,
  ModifyRuleCommand,
  ModifyTargetGroupAttributesCommand,
  ModifyTargetGroupCommand,
  type RuleCondition,
  SetSecurityGroupsCommand,
  SetSubnetsCommand,
  type TargetTypeEnum,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { BALANCER_ATTRIBUTES, GROUP_ATTRIBUTES } from '../../elbv2/settings.ts';
import { ROUTINE } from '../parameters.ts';
import type { Props } from '../props.ts';
import { type Call, known, type Made, type ResourceTypes } from '../resource-type.ts';

/** ID of a listener or rule that redirects. The emulator omits it, because loopback has no HTTPS. */
const LEFT_OUT = 'left-out';

export const BALANCER: ResourceTypes = {
  'AWS::ElasticLoadBalancingV2::LoadBalancer': {
    name: ['Name', 32],
    put: async (call) => {
      const { context, before } = call;
      const made = before ?? (await createBalancer(call));
      if (before !== null) await moveBalancer(call);
      const Attributes = attributesIn(call, 'LoadBalancerAttributes', BALANCER_ATTRIBUTES);
      if (Attributes.some(({ Key, Value }) => Key === 'access_logs.s3.enabled' && Value === 'true')) {
        context.note(null, 'Load balancers write no access logs.', ROUTINE);
      }
      const change = { LoadBalancerArn: made.physicalId, Attributes };
      if (Attributes.length > 0) await context.clients.elb.send(new ModifyLoadBalancerAttributesCommand(change));
      return made;
    },
    remove: ({ physicalId }, { clients }) =>
      clients.elb.send(new DeleteLoadBalancerCommand({ LoadBalancerArn: physicalId })),
  },

  'AWS::ElasticLoadBalancingV2::TargetGroup': {
    name: ['Name', 32],
    put: async (call) => {
      const { props, context, before } = call;
      const matcher = props.struct('Matcher').text('HttpCode');
      const health = {
        // The emulator speaks only HTTP/1.1, so its checks of other targets only open a connection.
        HealthCheckProtocol:
          (props.text('ProtocolVersion') ?? 'HTTP1') === 'HTTP1' ? ('HTTP' as const) : ('TCP' as const),
        HealthCheckPath: props.text('HealthCheckPath'),
        HealthCheckPort: props
          .text('HealthCheckPort')
          ?.replace(/^\d+$/, (port) => String(context.portOf(Number(port)))),
        HealthCheckIntervalSeconds: props.number('HealthCheckIntervalSeconds'),
        HealthCheckTimeoutSeconds: props.number('HealthCheckTimeoutSeconds'),
        HealthyThresholdCount: props.number('HealthyThresholdCount'),
        UnhealthyThresholdCount: props.number('UnhealthyThresholdCount'),
        ...(matcher === undefined ? {} : { Matcher: { HttpCode: matcher } }),
      };
      const made = before ?? (await createGroup(call, health));
      const TargetGroupArn = made.physicalId;
      if (before !== null) await context.clients.elb.send(new ModifyTargetGroupCommand({ TargetGroupArn, ...health }));
      const Attributes = attributesIn(call, 'TargetGroupAttributes', GROUP_ATTRIBUTES);
      const change = { TargetGroupArn, Attributes };
      if (Attributes.length > 0) await context.clients.elb.send(new ModifyTargetGroupAttributesCommand(change));
      return made;
    },
    remove: ({ physicalId }, { clients }) =>
      clients.elb.send(new DeleteTargetGroupCommand({ TargetGroupArn: physicalId })),
  },

  'AWS::ElasticLoadBalancingV2::Listener': {
    immutable: ['Port'],
    put: async (call) => {
      const { props, context, logicalId, before } = call;
      const Port = props.number('Port') ?? 80;
      const DefaultActions = actionsIn(call, 'DefaultActions');
      const LoadBalancerArn = props.required('LoadBalancerArn');
      const isHttps = props.text('Protocol') === 'HTTPS';
      if (DefaultActions === null) {
        context.note(logicalId, `The listener on port ${Port} redirects, so the emulator does not open it.`);
        return { physicalId: `${LoadBalancerArn.replace(':loadbalancer/', ':listener/')}/${LEFT_OUT}` };
      }
      if (isHttps) context.note(logicalId, `The listener on port ${Port} uses HTTP instead of HTTPS.`, ROUTINE);
      if (before !== null && !before.physicalId.endsWith(LEFT_OUT)) {
        await context.clients.elb.send(new ModifyListenerCommand({ ListenerArn: before.physicalId, DefaultActions }));
        return before;
      }
      const { Listeners } = await context.clients.elb.send(
        new CreateListenerCommand({ LoadBalancerArn, Protocol: 'HTTP', Port, DefaultActions }),
      );
      return { physicalId: known(Listeners?.[0]?.ListenerArn, 'listener') };
    },
    remove: async ({ physicalId }, { clients }) => {
      if (physicalId.endsWith(LEFT_OUT)) return;
      await clients.elb.send(new DeleteListenerCommand({ ListenerArn: physicalId }));
    },
  },

  'AWS::ElasticLoadBalancingV2::ListenerRule': {
    immutable: ['Priority'],
    put: async (call) => {
      const { props, context, logicalId, before } = call;
      const wanted = props.required('ListenerArn');
      const Priority = props.number('Priority') ?? 1;
      const Actions = actionsIn(call, 'Actions');
      const Conditions = (props.json('Conditions') ?? []) as unknown as RuleCondition[];
      if (before !== null) {
        if (Actions === null) throw props.unsupported('Actions', 'cannot be changed to a redirect');
        await context.clients.elb.send(new ModifyRuleCommand({ RuleArn: before.physicalId, Conditions, Actions }));
        return before;
      }
      if (Actions === null || wanted.endsWith(LEFT_OUT)) {
        context.note(logicalId, 'The emulator omits the rule, because it or its listener redirects.');
        return { physicalId: `${wanted}/${LEFT_OUT}` };
      }
      const ListenerArn = await context.listenerFor(wanted);
      const { Rules } = await context.clients.elb.send(
        new CreateRuleCommand({ ListenerArn, Priority, Conditions, Actions }),
      );
      return { physicalId: known(Rules?.[0]?.RuleArn, 'listener rule') };
    },
    remove: async ({ physicalId }, { clients }) => {
      if (physicalId.endsWith(LEFT_OUT)) return;
      await clients.elb.send(new DeleteRuleCommand({ RuleArn: physicalId }));
    },
  },
};

async function createBalancer({ props, context, name }: Call): Promise<Made> {
  const type = props.text('Type') ?? 'application';
  if (type === 'gateway') throw props.unsupported('Type gateway', 'is not supported by the emulator');
  if (type === 'network') context.note(null, 'Network Load Balancers work like Application Load Balancers, with HTTP.');
  const { LoadBalancers } = await context.clients.elb.send(
    new CreateLoadBalancerCommand({
      Name: name,
      Scheme: props.text('Scheme') as CreateLoadBalancerCommandInput['Scheme'],
      Subnets: subnetsIn(props),
      SecurityGroups: props.texts('SecurityGroups'),
      Tags: props.tagList(),
    }),
  );
  const made = LoadBalancers?.[0];
  const arn = known(made?.LoadBalancerArn, 'load balancer');
  return {
    physicalId: arn,
    attributes: {
      LoadBalancerName: name,
      LoadBalancerFullName: arn.split(':loadbalancer/')[1] ?? '',
      DNSName: made?.DNSName ?? '',
      CanonicalHostedZoneID: made?.CanonicalHostedZoneId ?? '',
    },
  };
}

const subnetsIn = (props: Props): string[] => [
  ...props.texts('Subnets'),
  ...props.structs('SubnetMappings').map((one) => one.required('SubnetId')),
];

/** CloudFormation changes the subnets and security groups in place. So it cannot move a load balancer to another VPC. */
async function moveBalancer({ props, context: { clients }, name: LoadBalancerArn }: Call): Promise<void> {
  await clients.elb.send(new SetSubnetsCommand({ LoadBalancerArn, Subnets: subnetsIn(props) }));
  const SecurityGroups = props.texts('SecurityGroups');
  if (SecurityGroups.length > 0)
    await clients.elb.send(new SetSecurityGroupsCommand({ LoadBalancerArn, SecurityGroups }));
}

async function createGroup({ props, context, name }: Call, health: object): Promise<Made> {
  const { TargetGroups } = await context.clients.elb.send(
    new CreateTargetGroupCommand({
      Name: name,
      Protocol: 'HTTP',
      Port: context.portOf(props.number('Port') ?? 80),
      TargetType: props.text('TargetType') as TargetTypeEnum | undefined,
      VpcId: props.text('VpcId'),
      ...health,
      Tags: props.tagList(),
    }),
  );
  const arn = known(TargetGroups?.[0]?.TargetGroupArn, 'target group');
  const attributes = { TargetGroupName: name, TargetGroupFullName: arn.split(':').at(-1) ?? '', LoadBalancerArns: [] };
  return { physicalId: arn, attributes };
}

/** Attributes that the emulator supports. It notes the others. */
function attributesIn({ props, context, logicalId }: Call, name: string, rules: typeof BALANCER_ATTRIBUTES) {
  const all = props.structs(name).map((one) => ({ Key: one.required('Key'), Value: one.text('Value') ?? '' }));
  return all.filter(({ Key, Value }) => {
    // A rehearsal deletes the stack at its end.
    const isSupported =
      rules[Key]?.allows(Value) === true && !(Key === 'deletion_protection.enabled' && Value === 'true');
    if (!isSupported) context.note(logicalId, `The emulator ignores the attribute ${Key}.`);
    return isSupported;
  });
}

/** Actions that let only clients with a login or a token pass. */
const AUTHENTICATION = ['authenticate-oidc', 'authenticate-cognito', 'jwt-validation'];

/** Null for redirects. */
function actionsIn(call: Call, name: string): Action[] | null {
  const actions = call.props.structs(name).flatMap((one): (Action | null)[] => {
    const Type = one.required('Type') as ActionTypeEnum;
    if (Type === 'redirect') return [null];
    if (AUTHENTICATION.includes(Type)) {
      call.context.note(call.logicalId, `The emulator skips the action ${Type}, so requests pass without a login.`);
      return [];
    }
    if (Type === 'forward') return [forwardIn(one, call)];
    if (Type !== 'fixed-response')
      throw one.unsupported(`Type ${Type}`, "is not supported by the emulator's listeners");
    const fixed = one.struct('FixedResponseConfig');
    const FixedResponseConfig = {
      StatusCode: fixed.required('StatusCode'),
      ContentType: fixed.text('ContentType'),
      MessageBody: fixed.text('MessageBody'),
    };
    return [{ Type, FixedResponseConfig }];
  });
  const kept = actions.filter((one) => one !== null);
  return kept.length < actions.length ? null : kept;
}

function forwardIn(action: Props, { context, logicalId }: Call): Action {
  const forward = action.struct('ForwardConfig');
  const TargetGroups = forward
    .structs('TargetGroups')
    .map((group) => ({ TargetGroupArn: group.required('TargetGroupArn'), Weight: group.number('Weight') }));
  if (TargetGroups.length === 0) TargetGroups.push({ TargetGroupArn: action.required('TargetGroupArn'), Weight: 1 });
  for (const { TargetGroupArn } of TargetGroups) {
    if (context.cloud.elb.targetGroups().some(({ arn }) => arn === TargetGroupArn)) continue;
    context.cloud.elb.adoptGroup(TargetGroupArn, '/');
    context.atEnd(() => context.clients.elb.send(new DeleteTargetGroupCommand({ TargetGroupArn })));
    context.note(null, `The target group ${TargetGroupArn} belongs to another stack. The emulator uses an empty one.`);
  }
  if (TargetGroups.length > 1) {
    context.note(logicalId, 'The emulator divides the requests only among the target groups that get targets in it.');
  }
  if (forward.struct('TargetGroupStickinessConfig').text('Enabled') === 'true') {
    context.note(logicalId, 'The emulator ignores the stickiness of target groups.');
  }
  return { Type: 'forward', ForwardConfig: { TargetGroups } };
}
