/** Reads all facts for `doctor` at the same time. It changes nothing. */

import {
  type _InstanceType,
  DescribeImagesCommand,
  DescribeInstanceTypesCommand,
  DescribeLaunchTemplateVersionsCommand,
  DescribeSecurityGroupsCommand,
  DescribeSubnetsCommand,
  GetSpotPlacementScoresCommand,
} from '@aws-sdk/client-ec2';
import {
  DescribeTargetGroupAttributesCommand,
  DescribeTargetGroupsCommand,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { ListObjectsV2Command } from '@aws-sdk/client-s3';
import { GetParameterCommand } from '@aws-sdk/client-ssm';
import { GetCallerIdentityCommand } from '@aws-sdk/client-sts';
import { classify } from '@synkti/aws/errors';
import { deniedAction } from '@synkti/aws/failure';
import { allOf } from '@synkti/aws/pages';
import { inParallel } from '@synkti/aws/parallel';
import { hasImage } from '@synkti/aws/registry';
import { listPage } from '@synkti/aws/s3';
import { failure, type Result, success } from '@synkti/core/result';
import { imagesOf, type WorkloadImage } from '@synkti/core/spec/images';
import type { Spec } from '@synkti/core/spec/spec';
import { messageOf } from '@synkti/core/text/error-message';
import type { Session } from '../account/session.ts';
import type { Cluster } from '../cluster/open.ts';
import { targetGroupsOf } from '../view/answers.ts';
import { withFailedRequests } from '../view/failed-requests.ts';
import { type Fact, type ReadError, readPermissions, readRoles } from './gather-iam.ts';
import { readPlan } from './gather-plan.ts';
import { readQuotas } from './gather-quotas.ts';

/** Error codes of the AWS emulator for APIs that it does not support. */
const NOT_EMULATED: ReadonlySet<string> = new Set([
  'UnknownService',
  'InvalidAction',
  'UnknownOperation',
  'UnknownOperationException',
  'NotImplemented',
  'UnsupportedOperation',
]);

export type Facts = Awaited<ReturnType<typeof gather>>;

/** Returns a function that turns the error of a read into a fact, so that the other checks can run. */
export const factOf =
  (session: Session) =>
  async <T>(work: Promise<T>): Promise<Fact<T>> => {
    try {
      return success(await work);
    } catch (error) {
      return failure({ kind: errorKind(session, error), message: session.explain(error).message });
    }
  };

export interface Identity {
  readonly account: string;
  readonly arn: string;
}

export async function readIdentity(session: Session): Promise<Identity> {
  const { Account = '', Arn = '' } = await (await session.client('sts')).send(new GetCallerIdentityCommand({}));
  return { account: Account, arn: Arn };
}

export async function gather(cluster: Cluster) {
  const { session, spec } = cluster;
  const fact = factOf(session);
  const template = fact(readTemplate(session, spec));
  const templateOr = async <T>(
    work: (value: NonNullable<Awaited<ReturnType<typeof readTemplate>>>) => Promise<T>,
    none: T,
  ): Promise<Fact<T>> => {
    const read = await template;
    if (!read.ok) return read;
    return read.value === null ? success(none) : fact(work(read.value));
  };
  const identity = fact(readIdentity(session));
  const view = fact(cluster.readView().then((read) => withFailedRequests(cluster.session, read)));
  const plan = readPlan(session, typesOf(spec));
  const containerImages = readContainerImages(session, imagesOf(spec));
  const [types, subnets, quotas, roles, groups, scores, bucket, image, files, rules, permissions] = await Promise.all([
    fact(readTypes(session, typesOf(spec))),
    fact(readSubnets(session, spec)),
    fact(readQuotas(session, typesOf(spec))),
    fact(readRoles(session)),
    fact(readGroups(session, spec)),
    fact(readScores(session, spec)),
    fact(readBucket(session, spec)),
    templateOr((value) => readImage(session, value.imageId), null),
    templateOr((value) => readFiles(session, value.files), []),
    templateOr((value) => readRules(session, value.securityGroupIds), []),
    templateOr((value) => readPermissions(session, spec, value.instanceProfile, identity), []),
  ]);
  return {
    spec,
    region: session.region,
    view: await view,
    identity: await identity,
    plan: await plan,
    /** Null: no response had a date. */
    clockAheadMs: session.clockAheadMs(),
    template: await template,
    types,
    subnets,
    quotas,
    roles,
    groups,
    scores,
    bucket,
    image,
    containerImages: await containerImages,
    files,
    rules,
    permissions,
  };
}

function errorKind(session: Session, error: unknown): ReadError['kind'] {
  if (session.endpoint !== null && NOT_EMULATED.has(classify(error).code)) return 'not-emulated';
  return deniedAction(error) === null ? 'failed' : 'denied';
}

/** Returns only the target groups that exist. */
export async function readGroups(session: Session, spec: Spec) {
  const elbv2 = await session.client('elbv2');
  const arns = targetGroupsOf(spec.workloads);
  const groups = await inParallel(arns, async (arn) => {
    try {
      const [described, attributes] = await Promise.all([
        elbv2.send(new DescribeTargetGroupsCommand({ TargetGroupArns: [arn] })),
        elbv2.send(new DescribeTargetGroupAttributesCommand({ TargetGroupArn: arn })),
      ]);
      const [group] = described.TargetGroups ?? [];
      if (group === undefined) return null;
      const seconds = (key: string): number =>
        Number(attributes.Attributes?.find((one) => one.Key === key)?.Value ?? 0) * 1_000;
      return {
        arn,
        name: group.TargetGroupName ?? arn,
        vpcId: group.VpcId ?? null,
        protocol: group.Protocol ?? '',
        targetType: group.TargetType ?? 'instance',
        intervalMs: (group.HealthCheckIntervalSeconds ?? 0) * 1_000,
        unhealthyAfter: group.UnhealthyThresholdCount ?? 0,
        deregistrationMs: seconds('deregistration_delay.timeout_seconds'),
        slowStartMs: seconds('slow_start.duration_seconds'),
        /** Number of load balancers that use the target group. */
        balancers: group.LoadBalancerArns?.length ?? 0,
      };
    } catch (error) {
      if (/^TargetGroupNotFound/.test(classify(error).code)) return null;
      throw error;
    }
  });
  return groups.filter((group) => group !== null);
}

const REGISTRY_TIMEOUT_MS = 10_000;

/** Returns for each image whether its registry has it, or why that is unknown. */
export async function readContainerImages(
  session: Session,
  images: readonly WorkloadImage[],
): Promise<ReadonlyMap<string, Result<boolean>>> {
  const credentials = async () => (await session.client('sts')).config.credentials();
  const answers = images.map(async ({ image, hasLogin }): Promise<[string, Result<boolean>]> => {
    if (hasLogin) return [image, failure('Its registry requires a login')];
    const access = {
      credentials,
      isEmulated: session.endpoint !== null,
      signal: AbortSignal.timeout(REGISTRY_TIMEOUT_MS),
    };
    return [image, await hasImage(image, access).then(success, (error) => failure(messageOf(error)))];
  });
  return new Map(await Promise.all(answers));
}

async function readBucket(session: Session, spec: Spec): Promise<null> {
  const s3 = await session.client('s3');
  // Not HeadBucket: an error response without a body does not name the missing permission.
  await s3.send(new ListObjectsV2Command({ Bucket: spec.bucket, MaxKeys: 1 }));
  return null;
}

/** Checks that each file exists, or that a folder is not empty. */
async function readFiles(
  session: Session,
  urls: readonly string[],
): Promise<{ readonly url: string; readonly there: boolean }[]> {
  const s3 = await session.client('s3');
  return inParallel(urls, async (url) => {
    const [, Bucket = '', Prefix = ''] = /^s3:\/\/([^/]+)\/(.+)$/.exec(url) ?? [];
    try {
      const { objects } = await listPage(s3, { Bucket, Prefix, MaxKeys: 1 });
      return { url, there: objects.length > 0 };
    } catch (error) {
      if (classify(error).code === 'NoSuchBucket') return { url, there: false };
      throw error;
    }
  });
}

const typesOf = (spec: Spec): _InstanceType[] => [
  ...new Set(spec.launch.pools.map(({ instanceType }) => instanceType as _InstanceType)),
];

/** EC2 limits the number of values in a filter. */
const TYPES_AT_ONCE = 100;

/** Returns the types that the Region has. It uses a filter, because EC2 rejects a list that includes another type. */
export async function readTypes(session: Session, types: readonly string[]) {
  const ec2 = await session.client('ec2');
  const pages = Array.from({ length: Math.ceil(types.length / TYPES_AT_ONCE) }, (_, i) =>
    types.slice(i * TYPES_AT_ONCE, (i + 1) * TYPES_AT_ONCE),
  );
  const answers = await inParallel(pages, (Values) =>
    allOf(
      (NextToken) =>
        ec2.send(new DescribeInstanceTypesCommand({ Filters: [{ Name: 'instance-type', Values }], NextToken })),
      ({ InstanceTypes = [] }) => InstanceTypes,
    ),
  );
  return answers.flat().flatMap(({ InstanceType, VCpuInfo, ProcessorInfo }) => {
    const vCpus = VCpuInfo?.DefaultVCpus;
    if (InstanceType === undefined || vCpus === undefined) return [];
    const architectures: readonly string[] = ProcessorInfo?.SupportedArchitectures ?? [];
    return [{ instanceType: InstanceType as string, vCpus, architectures }];
  });
}

/** Returns the subnets that exist. It uses a filter, because EC2 rejects a list that includes a missing subnet. */
async function readSubnets(session: Session, spec: Spec) {
  const ec2 = await session.client('ec2');
  const ids = [...new Set(spec.launch.pools.map(({ subnetId }) => subnetId))];
  const input = { Filters: [{ Name: 'subnet-id', Values: ids }] };
  const subnets = await allOf(
    (NextToken) => ec2.send(new DescribeSubnetsCommand({ ...input, NextToken })),
    ({ Subnets = [] }) => Subnets,
  );
  return subnets.flatMap(
    ({ SubnetId, AvailabilityZone, AvailabilityZoneId, VpcId, CidrBlock, AvailableIpAddressCount }) => {
      if (SubnetId === undefined || AvailabilityZone === undefined) return [];
      return [
        {
          subnetId: SubnetId,
          zone: AvailabilityZone,
          zoneId: AvailabilityZoneId ?? null,
          vpcId: VpcId ?? '',
          cidr: CidrBlock ?? '',
          freeAddresses: AvailableIpAddressCount ?? 0,
        },
      ];
    },
  );
}

const MAX_FILES = 50;

/** Null: the template or its version does not exist. */
export async function readTemplate(session: Session, spec: Spec) {
  const ec2 = await session.client('ec2');
  const { templateId, templateVersion } = spec.launch;
  try {
    const answer = await ec2.send(
      new DescribeLaunchTemplateVersionsCommand({
        LaunchTemplateId: templateId,
        Versions: [String(templateVersion), '$Latest'],
      }),
    );
    const versions = answer.LaunchTemplateVersions ?? [];
    const data = versions.find(({ VersionNumber }) => VersionNumber === templateVersion)?.LaunchTemplateData;
    if (data === undefined) return null;
    const ownGroups = data.SecurityGroupIds ?? [];
    const nicGroups = (data.NetworkInterfaces ?? []).flatMap(({ Groups }) => Groups ?? []);
    return {
      imageId: data.ImageId ?? null,
      instanceProfile: data.IamInstanceProfile?.Arn ?? data.IamInstanceProfile?.Name ?? null,
      securityGroupIds: ownGroups.length > 0 ? ownGroups : nicGroups,
      tokensRequired: data.MetadataOptions?.HttpTokens === 'required',
      /** The files that the user data downloads. */
      files: filesIn(data.UserData ?? ''),
      newestVersion: Math.max(0, ...versions.map(({ VersionNumber }) => VersionNumber ?? 0)) || null,
    };
  } catch (error) {
    if (/^InvalidLaunchTemplateId/.test(classify(error).code)) return null;
    throw error;
  }
}

/** Returns `s3://bucket/key` of each file in base64-encoded user data. */
export function filesIn(userData: string): string[] {
  const script = Buffer.from(userData, 'base64').toString('utf8');
  // Skips the files that the script writes, such as the user's boot commands.
  const own = script.replace(/^cat > \S+ <<'(\w+)'$[\s\S]*?^\1$/gm, '');
  const found = own.match(/s3:\/\/[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]\/[^\s'"`$\\;|&<>()]+/g) ?? [];
  return [...new Set(found)].slice(0, MAX_FILES);
}

/** The image ID is in an SSM parameter, which EC2 reads at each launch. */
const IN_PARAMETER = 'resolve:ssm:';

/** Null: the image does not exist or is not visible to the account. */
export async function readImage(session: Session, named: string | null) {
  if (named === null) return null;
  const [ec2, ssm] = await Promise.all([session.client('ec2'), session.client('ssm')]);
  try {
    const imageId = named.startsWith(IN_PARAMETER)
      ? (await ssm.send(new GetParameterCommand({ Name: named.slice(IN_PARAMETER.length) }))).Parameter?.Value
      : named;
    if (imageId === undefined) return null;
    const answer = await ec2.send(new DescribeImagesCommand({ ImageIds: [imageId] }));
    const [image] = answer.Images ?? [];
    if (image === undefined) return null;
    return { imageId, state: image.State ?? 'unknown', architecture: image.Architecture ?? 'unknown' };
  } catch (error) {
    if (/^(InvalidAMIID|ParameterNotFound|ParameterVersionNotFound)/.test(classify(error).code)) return null;
    throw error;
  }
}

async function readRules(session: Session, groupIds: readonly string[]) {
  if (groupIds.length === 0) return [];
  const ec2 = await session.client('ec2');
  const answer = await ec2.send(new DescribeSecurityGroupsCommand({ GroupIds: [...groupIds] }));
  return (answer.SecurityGroups ?? []).flatMap(({ GroupId, IpPermissions }) =>
    (IpPermissions ?? []).map((rule) => ({
      groupId: GroupId ?? '',
      /** `-1`: all protocols. */
      protocol: rule.IpProtocol ?? '',
      fromPort: rule.FromPort ?? null,
      toPort: rule.ToPort ?? null,
      groups: (rule.UserIdGroupPairs ?? []).flatMap((pair) => pair.GroupId ?? []),
      /** Only IPv4, which the gossip uses. */
      cidrs: (rule.IpRanges ?? []).flatMap(({ CidrIp }) => CidrIp ?? []),
    })),
  );
}

/** Returns a score from 1 to 10 per zone for the launch of all nodes. */
async function readScores(session: Session, spec: Spec) {
  const ec2 = await session.client('ec2');
  const input = {
    InstanceTypes: typesOf(spec),
    TargetCapacity: Math.max(1, spec.desired),
    SingleAvailabilityZone: true,
    RegionNames: [session.region],
  };
  return allOf(
    (NextToken) => ec2.send(new GetSpotPlacementScoresCommand({ ...input, NextToken })),
    ({ SpotPlacementScores = [] }) =>
      SpotPlacementScores.flatMap(({ AvailabilityZoneId, Score }) =>
        AvailabilityZoneId === undefined || Score === undefined ? [] : [{ zoneId: AvailabilityZoneId, score: Score }],
      ),
  );
}
