/**
 * The stack of a run. The deletion of the stack removes all of its resources, also after a crash.
 *
 * Each question about a condition key has two roles: one may launch only with the key, the other only without it. A
 * successful launch proves the answer; a refusal proves nothing, because new permissions need time to take effect.
 */

import { DEFAULT_IMAGE } from '@synkti/client/doctor';
import { AGENT_KEY, agentSteps } from './agent-start.ts';
import { EXPERIMENTS, type ExperimentName } from './experiments.ts';
import { type Json, nodeStatements, statement } from './node-statements.ts';

/** One stack per Region holds everything that the experiments create, so that one name is enough to clean up. */
export const STACK = 'synkti-verify-aws';
/** On the stack and on every instance; its value is the run. */
export const TAG = 'synkti:verify-aws';
export const PARAMETER = '/synkti-verify-aws/double-braces';
/** The instances' web server, and the listener of the load balancer. */
export const PORT = 8080;
/** The tag in which an instance reports whether its calls carry `ec2:SourceInstanceARN`. */
export const SOURCE_TAG = 'synkti:verify-source-arn';
/** The tag in which an instance reports when its user data began, in ms. */
export const BOOTED_TAG = 'synkti:verify-booted-ms';

/** The tag in which an instance reports when its agent had started, in ms, or which step has failed. */
export const AGENT_TAG = 'synkti:verify-agent-ms';

export interface VerifyEnvironment {
  /** `aws`, `aws-cn`, `aws-us-gov`. */
  readonly partition: string;
  readonly account: string;
  readonly region: string;
  /** ARN of the user or session that runs the command. */
  readonly caller: string;
  readonly vpcId: string;
  /** One per Availability Zone. */
  readonly subnetIds: readonly string[];
  /** IPv4 address from which the command sends requests to the load balancer. Null: no load balancer. */
  readonly clientAddress: string | null;
}

type Conditions = Readonly<Record<string, Json>>;

/** AWS chooses the cheapest type that a zone has. */
export const TYPES: readonly string[] = ['t3.nano', 't3a.nano', 't3.micro'];
/** The tags that the construct requires from each launch. */
const CLUSTER_TAGS = { cluster: 'synkti:cluster', clusterUid: 'synkti:cluster-uid' } as const;
const CLUSTER = { cluster: 'verify-aws', clusterUid: 'verify' };
export const LAUNCH_TAGS = [
  { Key: CLUSTER_TAGS.cluster, Value: CLUSTER.cluster },
  { Key: CLUSTER_TAGS.clusterUid, Value: CLUSTER.clusterUid },
];

/** The root volume of the second template. Its throughput is not the default, so it shows whether an override inherits it. */
export const TEMPLATE_VOLUME = {
  DeviceName: '/dev/xvda',
  Ebs: { VolumeType: 'gp3', VolumeSize: 9, Throughput: 130, Encrypted: true, DeleteOnTermination: true },
} as const;

/** What a launch needs `ec2:RunInstances` for. */
const LAUNCHED = ['fleet', 'instance', 'volume', 'network-interface', 'spot-instances-request'] as const;
const USED = ['launch-template', 'subnet', 'security-group', 'image'] as const;
type Kind = (typeof LAUNCHED)[number] | (typeof USED)[number];

/** Conditions for a kind of resource. Each of them is enough. Without any, the action is denied. */
type Rule = Partial<Record<Kind, readonly Conditions[]>>;

/** Returns a condition for which some keys must be present, and others absent. */
const keys = (present: readonly string[], absent: readonly string[]): Conditions => ({
  Null: Object.fromEntries([...present.map((key) => [key, 'false']), ...absent.map((key) => [key, 'true'])]),
});

/** The tag of the template, and one of the request. */
const [TEMPLATE_TAG, OWN_TAG] = [`aws:RequestTag/${TAG}`, `aws:RequestTag/${CLUSTER_TAGS.cluster}`];

/** Roles that the command assumes, with the conditions under which each may launch. Without a rule, it always may. */
const ROLES = {
  First: {},
  Second: {},
  WithTemplateKeys: {
    RunInstances: {
      instance: [keys(['ec2:LaunchTemplate'], [])],
      image: [{ Bool: { 'ec2:IsLaunchTemplateResource': 'true' } }],
    },
  },
  WithoutTemplateKey: { RunInstances: { instance: [keys([], ['ec2:LaunchTemplate'])] } },
  WithoutResourceKey: {
    RunInstances: { image: [{ BoolIfExists: { 'ec2:IsLaunchTemplateResource': 'false' } }] },
  },
  ViaService: { RunInstances: { instance: [{ Bool: { 'aws:ViaAWSService': 'true' } }] } },
  NotViaService: { RunInstances: { instance: [{ BoolIfExists: { 'aws:ViaAWSService': 'false' } }] } },
  WithFleetType: { CreateFleet: { instance: [keys(['ec2:InstanceType'], [])] } },
  WithoutFleetType: { CreateFleet: { instance: [keys([], ['ec2:InstanceType'])] } },
  TagsTogether: { CreateTags: { instance: [keys([TEMPLATE_TAG, OWN_TAG], [])] } },
  TagsSeparately: {
    CreateTags: { instance: [keys([TEMPLATE_TAG], [OWN_TAG]), keys([OWN_TAG], [TEMPLATE_TAG])] },
  },
  WithoutTemplateResources: { CreateFleet: { image: [], 'security-group': [] } },
  WithoutLaunch: { RunInstances: { instance: [] } },
  /** Has the statements of the construct instead. */
  Node: {},
} as const satisfies Readonly<Record<string, Partial<Record<'CreateFleet' | 'RunInstances' | 'CreateTags', Rule>>>>;

export type RoleName = keyof typeof ROLES;

const ref = (Ref: string): Json => ({ Ref });
const get = (id: string, attribute: string): Json => ({ 'Fn::GetAtt': [id, attribute] });
const policy = (statements: readonly Json[]): Json => ({ Version: '2012-10-17', Statement: statements });

export function templateFor(environment: VerifyEnvironment, run: string, names: readonly ExperimentName[]): object {
  const launches = names.some((name) => EXPERIMENTS[name].instanceMinutes > 0);
  const roles = (Object.keys(ROLES) as RoleName[]).filter(
    (name) => name === 'First' || names.includes(name === 'Second' ? 'tokens' : 'conditions'),
  );
  const hasBucket = names.includes('clock') || names.includes('boot');
  const outputs: Record<string, Json> = {
    ...(launches ? { Template: ref('Template') } : {}),
    ...(launches ? Object.fromEntries(roles.map((name) => [name, get(name, 'Arn')])) : {}),
    ...(names.includes('volumes') ? { VolumeTemplate: ref('VolumeTemplate') } : {}),
    ...(names.includes('boot') ? { AgentTemplate: ref('AgentTemplate') } : {}),
    ...(hasBucket ? { Bucket: ref('Bucket') } : {}),
    ...(names.includes('balancer') ? { Targets: ref('Targets'), Address: get('Balancer', 'DNSName') } : {}),
  };
  return {
    Description: 'Temporary resources of synkti verify-aws. Remove them with: synkti verify-aws --clean-up',
    // CloudFormation resolves even an unused parameter as the caller, whose policy allows that only for launches.
    ...(launches
      ? { Parameters: { Image: { Type: 'AWS::SSM::Parameter::Value<AWS::EC2::Image::Id>', Default: DEFAULT_IMAGE } } }
      : {}),
    Resources: {
      ...(launches ? instanceResources(environment, run, roles, names) : {}),
      ...(hasBucket ? { Bucket: { Type: 'AWS::S3::Bucket' } } : {}),
      ...(names.includes('balancer') ? balancerResources(environment) : {}),
    },
    Outputs: Object.fromEntries(Object.entries(outputs).map(([name, Value]) => [name, { Value }])),
  };
}

function instanceResources(
  environment: VerifyEnvironment,
  run: string,
  roles: readonly RoleName[],
  names: readonly ExperimentName[],
): object {
  const { partition, region, vpcId } = environment;
  const tags = [
    { Key: TAG, Value: run },
    { Key: 'Name', Value: 'synkti verify-aws' },
  ];
  const data = {
    ImageId: ref('Image'),
    IamInstanceProfile: { Arn: get('Profile', 'Arn') },
    SecurityGroupIds: [get('Group', 'GroupId')],
    InstanceInitiatedShutdownBehavior: 'terminate',
    MetadataOptions: { HttpTokens: 'required' },
    UserData: Buffer.from(serverScript(region)).toString('base64'),
    TagSpecifications: [
      { ResourceType: 'instance', Tags: tags },
      ...['volume', 'network-interface'].map((ResourceType) => ({
        ResourceType,
        Tags: [...tags, ...LAUNCH_TAGS],
      })),
    ],
  };
  const hasAgent = names.includes('boot');
  const agent = { 'Fn::Join': ['', [`arn:${partition}:s3:::`, ref('Bucket'), `/${AGENT_KEY}`]] };
  const readsAgent = { PolicyName: 'ReadAgent', PolicyDocument: policy([statement(['s3:GetObject'], agent)]) };
  const template = (LaunchTemplateData: Json): Json => ({
    Type: 'AWS::EC2::LaunchTemplate',
    Properties: { LaunchTemplateData },
  });
  return {
    ...Object.fromEntries(roles.map((name) => [name, callerRole(environment, name)])),
    InstanceRole: {
      Type: 'AWS::IAM::Role',
      Properties: {
        AssumeRolePolicyDocument: policy([
          { Effect: 'Allow', Principal: { Service: 'ec2.amazonaws.com' }, Action: 'sts:AssumeRole' },
        ]),
        Policies: [
          { PolicyName: 'TagItself', PolicyDocument: policy(tagItself(environment)) },
          ...(hasAgent ? [readsAgent] : []),
        ],
      },
    },
    Profile: { Type: 'AWS::IAM::InstanceProfile', Properties: { Roles: [ref('InstanceRole')] } },
    Group: {
      Type: 'AWS::EC2::SecurityGroup',
      Properties: { GroupDescription: 'Instances of synkti verify-aws', VpcId: vpcId },
    },
    Template: template(data),
    // An account's default key can end encrypted instances, so the other experiments keep a template without a volume.
    ...(names.includes('volumes') && { VolumeTemplate: template({ ...data, BlockDeviceMappings: [TEMPLATE_VOLUME] }) }),
    ...(hasAgent && { AgentTemplate: template({ ...data, UserData: { 'Fn::Base64': agentScript(region) } }) }),
  };
}

function callerRole(environment: VerifyEnvironment, name: RoleName): Json {
  const { partition, account, caller } = environment;
  return {
    Type: 'AWS::IAM::Role',
    Properties: {
      AssumeRolePolicyDocument: policy([
        {
          Effect: 'Allow',
          Principal: { AWS: `arn:${partition}:iam::${account}:root` },
          Action: 'sts:AssumeRole',
          Condition: { ArnLike: { 'aws:PrincipalArn': principalOf(caller) } },
        },
      ]),
      Policies: [
        {
          PolicyName: 'Launch',
          PolicyDocument: policy(
            name === 'Node' ? statementsOfNode(environment) : statementsOf(partition, ROLES[name]),
          ),
        },
      ],
    },
  };
}

function statementsOf(
  partition: string,
  rules: Partial<Record<'CreateFleet' | 'RunInstances' | 'CreateTags', Rule>>,
): readonly Json[] {
  const ec2 = (kind: Kind): string => `arn:${partition}:ec2:*:*:${kind}/*`;
  const actions = ['CreateFleet', 'RunInstances', 'CreateTags'] as const;
  return [
    ...actions.flatMap((action) => {
      const rule: Rule = rules[action] ?? {};
      // Only a launch may set tags.
      const always: Conditions = action === 'CreateTags' ? { 'ec2:CreateAction': 'false' } : {};
      const kinds: readonly Kind[] = action === 'CreateTags' ? LAUNCHED : [...LAUNCHED, ...USED];
      const under = ({ Null = {}, ...others }: Conditions): Conditions | undefined => {
        const needed = { ...(Null as object), ...always };
        const all = { ...others, ...(Object.keys(needed).length === 0 ? {} : { Null: needed }) };
        return Object.keys(all).length === 0 ? undefined : all;
      };
      const free = kinds.filter((kind) => rule[kind] === undefined).map(ec2);
      const limited = kinds.flatMap((kind) =>
        (rule[kind] ?? []).map((condition) => statement([`ec2:${action}`], ec2(kind), under(condition))),
      );
      return [statement([`ec2:${action}`], free, under({})), ...limited];
    }),
    statement(['iam:PassRole'], get('InstanceRole', 'Arn')),
    statement(['iam:CreateServiceLinkedRole'], '*', {
      StringEquals: { 'iam:AWSServiceName': ['spot.amazonaws.com', 'ec2fleet.amazonaws.com'] },
    }),
  ];
}

function statementsOfNode({ partition, region, account, subnetIds }: VerifyEnvironment): readonly Json[] {
  const arn = (kind: string, id: Json): Json => ({
    'Fn::Join': ['', [`arn:${partition}:ec2:${region}:${account}:${kind}/`, id]],
  });
  return nodeStatements({
    all: (kind) => arn(kind, '*'),
    template: arn('launch-template', ref('Template')),
    subnets: subnetIds.map((id) => arn('subnet', id)),
    securityGroup: arn('security-group', get('Group', 'GroupId')),
    image: `arn:${partition}:ec2:${region}::image/*`,
    nodeRole: get('InstanceRole', 'Arn'),
    ...CLUSTER,
    instanceTypes: TYPES,
  });
}

/** The value of `aws:PrincipalArn` for a caller: of a session it is the role, whose path STS does not report. */
export function principalOf(caller: string): string {
  const session = /^(arn:[^:]+):sts::(\d+):assumed-role\/([^/]+)\//.exec(caller);
  return session === null ? caller : `${session[1]}:iam::${session[2]}:role/*${session[3]}`;
}

function tagItself({ partition, region, account }: VerifyEnvironment): Json[] {
  const instance = `arn:${partition}:ec2:${region}:${account}:instance/`;
  const keys = { 'ForAllValues:StringEquals': { 'aws:TagKeys': [SOURCE_TAG, BOOTED_TAG, AGENT_TAG] } };
  const reports = (value: string): Conditions => ({ [`aws:RequestTag/${SOURCE_TAG}`]: value });
  return [
    statement(['ec2:CreateTags'], `${instance}*`, {
      ...keys,
      StringEquals: reports('present'),
      ArnEquals: { 'ec2:SourceInstanceARN': `${instance}\${ec2:InstanceID}` },
    }),
    statement(['ec2:CreateTags'], `${instance}*`, {
      ...keys,
      StringEquals: reports('absent'),
      Null: { 'ec2:SourceInstanceARN': 'true' },
    }),
  ];
}

function balancerResources({ vpcId, subnetIds, clientAddress }: VerifyEnvironment): object {
  const open = (more: Readonly<Record<string, Json>>): Json => ({
    IpProtocol: 'tcp',
    FromPort: PORT,
    ToPort: PORT,
    ...more,
  });
  return {
    BalancerGroup: {
      Type: 'AWS::EC2::SecurityGroup',
      Properties: {
        GroupDescription: 'Load balancer of synkti verify-aws',
        VpcId: vpcId,
        SecurityGroupIngress: [open({ CidrIp: `${clientAddress}/32` })],
      },
    },
    FromBalancer: {
      Type: 'AWS::EC2::SecurityGroupIngress',
      Properties: open({
        GroupId: get('Group', 'GroupId'),
        SourceSecurityGroupId: get('BalancerGroup', 'GroupId'),
      }),
    },
    Balancer: {
      Type: 'AWS::ElasticLoadBalancingV2::LoadBalancer',
      Properties: {
        Scheme: 'internet-facing',
        Subnets: subnetIds,
        SecurityGroups: [get('BalancerGroup', 'GroupId')],
      },
    },
    Targets: {
      Type: 'AWS::ElasticLoadBalancingV2::TargetGroup',
      Properties: {
        VpcId: vpcId,
        Protocol: 'HTTP',
        Port: PORT,
        TargetType: 'instance',
        HealthCheckIntervalSeconds: 5,
        HealthCheckTimeoutSeconds: 2,
        HealthyThresholdCount: 2,
        TargetGroupAttributes: [{ Key: 'deregistration_delay.timeout_seconds', Value: '120' }],
      },
    },
    Listener: {
      Type: 'AWS::ElasticLoadBalancingV2::Listener',
      Properties: {
        LoadBalancerArn: ref('Balancer'),
        Protocol: 'HTTP',
        Port: PORT,
        DefaultActions: [{ Type: 'forward', TargetGroupArn: ref('Targets') }],
      },
    },
  };
}

/** Ends the instance even if the command was killed and never runs again. */
export const SHUTDOWN = 'shutdown -h +30';

/**
 * The user data of every instance begins with these lines. With `report`, the instance tags itself. Its role allows the
 * tag `present` only to calls that carry `ec2:SourceInstanceARN`, and `absent` only to calls without it, so exactly one of
 * the two succeeds.
 */
const firstLines = (region: string): readonly string[] => [
  '#!/bin/bash',
  SHUTDOWN,
  'began=$(date +%s%3N)',
  `imds="\${AWS_EC2_METADATA_SERVICE_ENDPOINT:-http://169.254.169.254}"`,
  `token=$(curl -sf -X PUT -H 'X-aws-ec2-metadata-token-ttl-seconds: 600' "$imds/latest/api/token")`,
  'id=$(curl -sf -H "X-aws-ec2-metadata-token: $token" "$imds/latest/meta-data/instance-id")',
  `tag() { aws ec2 create-tags --region ${region} --resources "$id" --tags "Key=${BOOTED_TAG},Value=$began" "$@"; }`,
  `report() { until tag "Key=${SOURCE_TAG},Value=present" "$@" || tag "Key=${SOURCE_TAG},Value=absent" "$@"; do sleep 2; done; }`,
];

const serverScript = (region: string): string =>
  [
    ...firstLines(region),
    'cd "$(mktemp -d)" && echo "$id" > index.html',
    `python3 -m http.server ${PORT} --bind "\${SYNKTI_BIND_ADDRESS:-0.0.0.0}" >/dev/null 2>&1 &`,
    'report',
    'wait',
  ].join('\n');

/** The instance reports only after the steps of a node, so that its calls to EC2 do not add to their time. */
const agentScript = (region: string): Json => ({
  'Fn::Join': [
    '',
    [
      `${firstLines(region).join('\n')}\nbucket=`,
      ref('Bucket'),
      ['', ...agentSteps(region), `report "Key=${AGENT_TAG},Value=$agent"`, 'sleep 1800'].join('\n'),
    ],
  ],
});
