/** Checks that a node can boot and join the cluster: launch template, image, files, permissions, and gossip. */
import { BlockList } from 'node:net';
import { ACCOUNT_LOCKS } from '@synkti/core/slots/account-locks';
import { imagesOf, parseImageName } from '@synkti/core/spec/images';
import { everUsesSpot } from './capacity-checks.ts';
import { checkOf, type Finding } from './check.ts';
import type { Facts } from './gather.ts';
import { SPOT_ROLE, SPOT_ROLE_FOLLOWS } from './gather-iam.ts';

const DEPLOY = 'Deploy the stack again: cdk deploy';

export const checkTemplate = checkOf({ name: 'launch template', needs: ['template'] }, (facts, add) => {
  const { template, spec, region } = facts;
  const { templateId, templateVersion } = spec.launch;
  const name = `Launch template ${templateId}, version ${templateVersion},`;
  if (template === null) return add.problem(`${name} does not exist.`, DEPLOY);
  const { instanceProfile, tokensRequired, newestVersion } = template;
  if (!tokensRequired) add.warning(`${name} does not require IMDSv2.`, DEPLOY);
  if (instanceProfile === null) add.problem(`${name} has no instance profile, so agents have no credentials.`, DEPLOY);
  if (newestVersion !== null && newestVersion > templateVersion) {
    const fix = `synkti update --dry-run --cluster ${spec.cluster} --region ${region}`;
    add.warning(`${name} is in the spec, but version ${newestVersion} is newer.`, fix);
  }
  return `${name} exists and requires IMDSv2.`;
});

/** EC2 uses the same architecture names for instance types and images. */
const checkMachineImage = checkOf(
  { name: 'image', needs: ['template', 'image'] },
  ({ template, image, types }, add) => {
    if (template !== null && template.imageId === null) return add.problem('The launch template has no image.', DEPLOY);
    if (image === null) {
      return add.problem(`Image ${template?.imageId ?? ''} does not exist or is not shared with this account.`, DEPLOY);
    }
    const { imageId, state, architecture } = image;
    if (state !== 'available') return add.problem(`Image ${imageId} is ${state}.`, DEPLOY);
    if (!types.ok) return `${imageId} is available (${architecture}).`;
    const wrong = types.value.filter(({ architectures }) => !architectures.includes(architecture));
    if (wrong.length === 0) return `${imageId} is available, and every instance type supports ${architecture}.`;
    const names = wrong.slice(0, 8).map(({ instanceType }) => instanceType);
    const fix =
      'Remove these instance types from the capacity of the construct, or use an image for their architecture.';
    return add.problem(`Image ${imageId} is for ${architecture}, so launches of ${names.join(', ')} fail.`, fix);
  },
);

const ARCHITECTURE = {
  name: 'architecture',
  needs: ['types'],
  applies: ({ image }: Facts) => image.ok && image.value?.state === 'available',
} as const;
/** The check of the image reports all other results. */
const checkArchitecture = checkOf(ARCHITECTURE, () => undefined);

export const checkImage = (facts: Facts): Finding[] => [...checkMachineImage(facts), ...checkArchitecture(facts)];

const checkBucket = checkOf({ name: 'bucket', needs: ['bucket'] }, ({ spec }) => `${spec.bucket} is readable.`);

const checkDownloads = checkOf({ name: 'files', needs: ['files'] }, ({ files }, add) => {
  for (const { url, there } of files) {
    if (!there) add.problem(`${url} does not exist, but nodes download it when they boot.`, DEPLOY);
  }
  if (files.length === 0) return undefined;
  if (files.length === 1) return 'The file that nodes download when they boot exists.';
  return `All ${files.length} files that nodes download when they boot exist.`;
});

export const checkFiles = (facts: Facts): Finding[] => [...checkBucket(facts), ...checkDownloads(facts)];

export const checkContainers = checkOf({ name: 'container image' }, ({ spec, containerImages }, add) => {
  for (const { name, image } of imagesOf(spec)) {
    const answer = containerImages.get(image);
    if (answer?.ok !== true) {
      const why = answer === undefined ? '' : ` ${answer.error.replace(/\.$/, '')}.`;
      add.unknown(`Not checked: the image of ${name}, ${image}.${why}`, inspectCommand(image));
    } else if (answer.value) {
      add.fine(`The registry has the image of ${name}, ${image}.`);
    } else {
      const text = `The registry lacks the image of ${name}, ${image}. Running nodes keep their copy, but no new node can start.`;
      add.problem(
        text,
        'Push the image again, or deploy one that exists. Exempt it from the lifecycle rules of its repository.',
      );
    }
  }
  return undefined;
});

function inspectCommand(image: string): string {
  const { ecr, repository, reference } = parseImageName(image);
  if (ecr === null) return `docker manifest inspect ${image}`;
  const id = `${reference.includes(':') ? 'imageDigest' : 'imageTag'}=${reference}`;
  return `aws ecr describe-images --registry-id ${ecr.account} --repository-name ${repository} --image-ids ${id} --region ${ecr.region}`;
}

export const checkPermissions = checkOf({ name: 'permissions', needs: ['permissions'] }, (facts, add) => {
  const { permissions, template } = facts;
  if (permissions.length === 0) {
    return template.ok && template.value?.instanceProfile
      ? add.problem('The instance profile has no role, so agents have no credentials.', DEPLOY)
      : add.unknown('Not checked: the launch template has no instance profile.');
  }
  for (const { action, resource, allowed, missingKeys, isDeniedByOrganization } of permissions) {
    if (allowed) continue;
    if (missingKeys.length > 0) {
      const why = `because it has no value for ${missingKeys.join(', ')}`;
      add.unknown(`The IAM policy simulator cannot evaluate ${action} on ${resource}, ${why}.`);
      continue;
    }
    if (isDeniedByOrganization && /^ec2:(CreateFleet|RunInstances)$/.test(action)) {
      add.problem(`${ACCOUNT_LOCKS.policy.problem}: ${action} on ${resource}.`, ACCOUNT_LOCKS.policy.wayOut);
      continue;
    }
    const fix = `${DEPLOY}. If the problem remains, check the permissions boundary and the service control policies.`;
    add.problem(`The role of the nodes does not allow ${action} on ${resource}.`, fix);
  }
  return `The role of the nodes allows all ${permissions.length} actions of the agents, according to the IAM policy simulator.`;
});

export const checkRoles = checkOf({ name: 'service-linked roles', needs: ['roles'] }, ({ roles, spec }, add) => {
  if (!everUsesSpot(spec)) return 'The cluster uses no Spot Instances, so it needs no service-linked role.';
  if (roles.some(({ name, there }) => name === SPOT_ROLE && there)) return `${SPOT_ROLE} exists.`;
  // A cluster that starts from zero may not have launched a node yet, and all its launchers may create the role.
  if ((spec.scaling?.min ?? spec.desired) === 0) return SPOT_ROLE_FOLLOWS;
  const effect = 'The first Spot launch fails, unless the caller is allowed to create it.';
  const fix = 'aws iam create-service-linked-role --aws-service-name spot.amazonaws.com';
  return add.problem(`${SPOT_ROLE} does not exist. ${effect}`, fix);
});

export const checkGossip = (facts: Facts): Finding[] => [...checkPorts(facts), ...checkPartition(facts)];

/**
 * Uses the gossip state of the nodes. It also shows problems of network ACLs and clocks, which the rules do not show.
 */
const checkPartition = checkOf({ name: 'gossip' }, ({ view, region }, add) => {
  const partition = view.ok ? view.value.issues.find(({ kind }) => kind === 'partition') : undefined;
  if (!view.ok || partition === undefined) return undefined;
  const subnets = [...new Set(view.value.nodes.flatMap(({ node }) => node.subnetId ?? []))].join(',');
  const acls = `aws ec2 describe-network-acls --filters Name=association.subnet-id,Values=${subnets} --region ${region}`;
  return add.problem(partition.text, acls);
});

const checkPorts = checkOf({ name: 'gossip', needs: ['template', 'rules', 'subnets'] }, (facts, add) => {
  const { rules, subnets, template, spec, region } = facts;
  const groups = template?.securityGroupIds ?? [];
  const [group] = groups;
  if (group === undefined) {
    return add.warning(
      'The launch template has no security group. The default group of the VPC must allow traffic between the nodes.',
    );
  }
  const { port } = spec.gossip;
  for (const protocol of ['udp', 'tcp']) {
    const open = rules.filter(
      (rule) =>
        groups.includes(rule.groupId) &&
        (rule.protocol === '-1' ||
          (rule.protocol === protocol && (rule.fromPort ?? 0) <= port && port <= (rule.toPort ?? 65_535))),
    );
    if (open.some((rule) => rule.groups.some((id) => groups.includes(id)))) continue;
    const cidrs = open.flatMap((rule) => rule.cidrs);
    if (cidrs.length > 0 && subnets.every(({ cidr }) => cidrs.some((one) => contains(one, cidr)))) continue;
    const text = `No rule of ${groups.join(', ')} allows ${protocol.toUpperCase()} port ${port} between the nodes.`;
    const fix = `aws ec2 authorize-security-group-ingress --group-id ${group} --protocol ${protocol} --port ${port} --source-group ${group} --region ${region}`;
    add.problem(text, fix);
  }
  return `The security groups allow UDP and TCP port ${port} between the nodes.`;
});

function contains(cidr: string, inner: string): boolean {
  const [address = '', bits] = cidr.split('/');
  const [innerAddress = '', innerBits] = inner.split('/');
  const block = new BlockList();
  block.addSubnet(address, Number(bits));
  return Number(bits) <= Number(innerBits) && block.check(innerAddress);
}
