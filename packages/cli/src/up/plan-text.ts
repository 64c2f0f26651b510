/** Describes what `synkti up` would do. Pure. */

import {
  BOOTSTRAP_STACK,
  bucketsOf,
  DEFAULT_QUALIFIER,
  hasTaskRole,
  idleTimeoutText,
  isImageCurrent,
  type ListName,
  listText,
  MAX_NODES,
  type Network,
  NO_TEAM_SETTINGS,
  type UpCost,
  type UpPlan,
  type UpRecord,
  type UpRequest,
  type UpSettings,
  upCommand,
} from '@synkti/client/up';
import { countText, several } from '@synkti/core/text/format';

const HEADS = { create: 'Create', change: 'Change', upgrade: 'Upgrade', none: 'Keep' } as const;

export const questionOf = ({ action }: UpPlan): string => `${HEADS[action]} the cluster?`;

/** Returns a command for these settings, with the user's `--yes`. */
export const commandOf = ({ cluster, isConfirmed }: UpRequest, settings: Partial<UpSettings>): string =>
  `${upCommand(cluster, settings)}${isConfirmed ? ' --yes' : ''}`;

export function planLines(request: UpRequest, plan: UpPlan, place: string, cost: UpCost): string[] {
  const { action, before, after } = plan;
  const row = (name: string, text: string): string => `  ${name.padEnd(9)}${text}`;
  const value = (text: (record: UpRecord) => string): string =>
    before === null || action === 'create' || text(before) === text(after)
      ? text(after)
      : `${text(before)} -> ${text(after)}`;
  const optionalRow = (name: string, key: 'permissionsBoundary' | 'volumeKey'): string[] => {
    const text = value((record) => record[key] ?? 'none');
    return text === 'none' ? [] : [row(name, text)];
  };
  const gpus = value((record) => listText(record.gpus));
  const limit = value(({ maxVcpus }) => String(maxVcpus));
  const release = value((record) => record.release);
  const timeout = value(({ idleTimeoutSeconds }) => idleTimeoutText(idleTimeoutSeconds));
  const nodes = countText(Math.min(MAX_NODES, Math.floor(after.maxVcpus / 2)), 'node');
  return [
    `${HEADS[action]} the cluster "${request.cluster}" in ${place}:`,
    row('GPUs', gpus),
    row('vCPUs', `${limit} at most, on up to ${nodes}`),
    row('Python', value(({ python }) => python) + pythonReason(request, plan)),
    row('Synkti', release),
    ...optionalRow('Boundary', 'permissionsBoundary'),
    ...optionalRow('Disk key', 'volumeKey'),
    ...(timeout === 'default' ? [] : [row('Timeout', `${timeout} for nodes without tasks`)]),
    row('Idle', `about $${cost.idleUsdPerMonth.toFixed(2)} a month, plus storage for your files`),
    row('Busy', `about $${cost.maxUsdPerHour.toFixed(2)} an hour, at the limit and with On-Demand prices`),
    row('At most', `about $${cost.worstUsdPerHour.toFixed(2)} an hour, at twice the limit while nodes are replaced`),
    'Spot usually costs less. Both amounts exclude data transfer, --disk, and nodes that AWS is reclaiming or shutting down.',
    ...idleTimeoutLines(after, cost),
    ...(cost.estimatedBecause === null
      ? []
      : [`The prices are estimates, and can be too low: ${cost.estimatedBecause}.`]),
    ...networkLines(after.network),
    ...teamLines(plan),
    ...taskLines(plan),
    ...bootstrapLines(plan),
    ...boundaryLines(request, plan),
    ...imageLines(request, plan),
    ...(action === 'create'
      ? [`The stack has its own ${after.network ? 'security group' : 'VPC'}, bucket, Lambda functions, and IAM roles.`]
      : []),
  ];
}

function idleTimeoutLines({ idleTimeoutSeconds }: UpRecord, { idleTimeoutUsd }: UpCost): string[] {
  if (idleTimeoutUsd === undefined || idleTimeoutSeconds === 0) return [];
  const { cheapestNode, dearestNode, allNodes } = idleTimeoutUsd;
  const range = [...new Set([cheapestNode, dearestNode])].map((usd) => `$${usd.toFixed(2)}`).join(' to ');
  return [
    `Each node keeps running for ${idleTimeoutText(idleTimeoutSeconds)} after its last task. With On-Demand prices, that costs ${range} for one node, and up to $${allNodes.toFixed(2)} after a sweep that has filled the cluster.`,
  ];
}

function networkLines(network: Network | undefined): string[] {
  if (network === undefined) return [];
  const gateways = network.subnets.map(({ gateway }) => gateway);
  const unchecked = gateways.find((gateway) => !/^(igw|nat)-/.test(gateway));
  return [
    '',
    `Nodes run in your VPC ${network.vpcId}, which Synkti never changes or deletes:`,
    ...network.subnets.map(({ subnetId, zone, gateway }) => `  ${subnetId} in ${zone}, through ${gateway}`),
    ...(unchecked === undefined ? [] : [`Synkti cannot check that ${unchecked} leads to the internet.`]),
    ...(gateways.every((gateway) => gateway.startsWith('igw-'))
      ? []
      : [
          'AWS charges for the traffic through such a gateway. That includes data and checkpoints, unless the VPC has a gateway endpoint for S3.',
        ]),
    ...(gateways.length > 1 ? [] : ['Subnets in more zones would give you more Spot capacity.']),
  ];
}

const LIST_HEADS: readonly (readonly [ListName, string])[] = [
  ['readBuckets', 'Tasks can read everything in these buckets:'],
  ['writeBuckets', 'Tasks can read, write, and delete everything in these buckets:'],
  ['policies', "Tasks get these policies, except on the cluster's own resources:"],
  ['secrets', 'Tasks and their setups get these secrets as environment variables:'],
  ['systemPackages', 'Nodes install these packages, and cannot start if a name is wrong:'],
  ['tags', 'The stack, and all new nodes and volumes, get these tags:'],
];

function teamLines({ action, before, after }: UpPlan): string[] {
  const former = (action !== 'create' && before) || NO_TEAM_SETTINGS;
  const removed = (name: ListName): string[] => former[name].filter((item) => !after[name].includes(item));
  const lists = LIST_HEADS.flatMap(([name, head]) => {
    const rows = [
      ...after[name].map((item) => `  ${item}${action === 'create' || former[name].includes(item) ? '' : ' (new)'}`),
      ...removed(name).map((item) => `  ${item} (will be removed)`),
    ];
    return rows.length === 0 ? [] : [head, ...rows];
  });
  if (lists.length === 0) return [];
  return [
    '',
    ...lists,
    ...(bucketsOf(after).length === 0
      ? []
      : ['Nodes can also read the buckets, to download --data. Access to a bucket includes its KMS keys.']),
    ...(hasTaskRole(after) || after.secrets.length > 0 ? ['Everyone who can submit a task gets this access.'] : []),
    ...(hasTaskRole(former) && !hasTaskRole(after)
      ? ['This deletes the role of the tasks. If you grant access again later, the new role has a different ARN.']
      : []),
    ...(LIST_HEADS.some(([name]) => after[name].length > 0 && removed(name).length > 0)
      ? ['A flag replaces its whole list. To keep an entry, include it in the flag.']
      : []),
    '',
  ];
}

function bootstrapLines({ bootstrap, after: { qualifier } }: UpPlan): string[] {
  if (bootstrap === 'ready') {
    if (qualifier === DEFAULT_QUALIFIER) return [];
    return [`Synkti uses your CDK bootstrap with the qualifier ${qualifier}, and does not change it.`];
  }
  return [
    `First, this bootstraps the CDK in the account and Region. That creates the stack ${BOOTSTRAP_STACK}, with a bucket for uploads and IAM roles that deploy as an administrator. It stays when you delete the cluster.`,
    ...(bootstrap === 'failed'
      ? [`It replaces the existing stack ${BOOTSTRAP_STACK}, whose creation never finished.`]
      : []),
  ];
}

function boundaryLines(request: UpRequest, { action, before, after, bootstrapBoundary }: UpPlan): string[] {
  const { permissionsBoundary: boundary } = after;
  if (bootstrapBoundary !== undefined && boundary !== bootstrapBoundary) {
    return [
      `Your CDK bootstrap has the permissions boundary ${bootstrapBoundary}. If that policy forbids roles without it, the deployment fails. To use it, run:`,
      `  ${commandOf(request, { ...request.named, permissionsBoundary: bootstrapBoundary })}`,
    ];
  }
  if (boundary === null || (action !== 'create' && boundary === before?.permissionsBoundary)) return [];
  return [
    `All roles of the cluster get ${boundary === bootstrapBoundary ? 'the permissions boundary of your CDK bootstrap' : 'this permissions boundary'}. Nodes and tasks can do only what it allows.`,
  ];
}

function imageLines(request: UpRequest, { action, image }: UpPlan): string[] {
  if (image === undefined) return [];
  const { deployed, latest, unknownBecause } = image;
  if (isImageCurrent(image)) return request.updatesImage ? [`${deployed} is the latest machine image.`] : [];
  if (action === 'none') {
    return [
      unknownBecause === undefined
        ? `A newer machine image is available: ${latest}. The cluster uses ${deployed}. To update it, run:`
        : `Synkti could not check for a newer machine image, because ${unknownBecause}. To use the latest one, run:`,
      `  ${commandOf(request, {})} --update-image`,
    ];
  }
  return [
    `New nodes start from the latest machine image${latest === null ? '' : `, ${latest}, instead of ${deployed}`}.`,
  ];
}

function pythonReason({ named, ownPython }: UpRequest, { before, after }: UpPlan): string {
  if (named.python !== undefined || before !== null) return '';
  if (ownPython === null) return ', because Python is not installed here';
  return ownPython === after.python ? ', like yours' : `, because nodes do not offer your ${ownPython}`;
}

export function taskLines({ openTasks, unfit }: UpPlan): string[] {
  if (openTasks.length === 0) return [];
  return [
    `The cluster has ${countText(openTasks.length, 'open task')}. This change can replace nodes. Their tasks then resume from a checkpoint, or start over if they have none.`,
    ...(unfit.length === 0
      ? []
      : [
          `Warning: no new node could run ${several(unfit)}, because this change removes a required instance type or bucket.`,
        ]),
  ];
}
