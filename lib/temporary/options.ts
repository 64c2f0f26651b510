/** Options of a temporary cluster, and their validation before the first call to AWS. */
import type { CapacityOptions, FailoverOptions, LoadBalancing, MachineOptions, Workload } from '../index.ts';
import { type AwsOptions, checkAws, isObject, wrong } from './options-aws.ts';

/** What happens to a temporary cluster when the process exits: delete it, or keep it until its lease expires. */
export type OnSignal = 'delete' | 'keep';

export interface TemporaryClusterOptions extends AwsOptions {
  /** The workload of every node. */
  readonly workload: Workload;
  /**
   * Name of the cluster: at most 24 lowercase letters, digits, and hyphens, starting with a letter. Default: a random
   * name.
   */
  readonly name?: string;
  /** Number of nodes, 1 to 1000. Default: 3. */
  readonly nodes?: number;
  /** Names of instance types, such as `m7g.large`. Default: the selection of the construct. */
  readonly instanceTypes?: readonly string[];
  /** Other capacity options. */
  readonly capacity?: Omit<CapacityOptions, 'desired'>;
  /** VPC of the nodes. Default: the VPC of `subnetIds`, or the default VPC of the Region. */
  readonly vpcId?: string;
  /**
   * Subnets of the nodes, one in each Availability Zone, with access to AWS. Default: the subnets of the VPC that
   * assign public addresses.
   */
  readonly subnetIds?: readonly string[];
  /** Default: an internal load balancer if the workload has a port. */
  readonly loadBalancing?: LoadBalancing;
  readonly machine?: MachineOptions;
  readonly failover?: FailoverOptions;
  /**
   * Duration of the lease in seconds, 120 to 86400. The cluster deletes itself if its owner does not renew the lease
   * in time. A longer lease tolerates longer network failures. A shorter one costs less after a crash. Default: 900.
   */
  readonly lease?: number;
  /** Number of nodes that must serve before `createTemporaryCluster` resolves. 0: do not wait. Default: all. */
  readonly ready?: number;
  /** Time limit for the creation in seconds, 1 to 7200. After it, the cluster is deleted. Default: 1800. */
  readonly timeout?: number;
  /** Tags for all resources, in addition to the tags of Synkti. */
  readonly tags?: Readonly<Record<string, string>>;
  /** ARN of the role for CloudFormation. Default: the role that `cdk bootstrap` created. */
  readonly executionRole?: string;
  /** Qualifier of the CDK bootstrap stack. Default: `hnb659fds`, the default of the CDK. */
  readonly qualifier?: string;
  /** Cancels the creation. All created resources are deleted before `createTemporaryCluster` rejects. */
  readonly signal?: AbortSignal;
  /** Receives a line of text for each completed step. */
  readonly onProgress?: (line: string) => void;
  /** Action on SIGINT, SIGTERM, and normal exit. Default: `delete`. */
  readonly onSignal?: OnSignal;
}

/** Validated {@link TemporaryClusterOptions} with defaults. */
export type Request = ReturnType<typeof checkOptions>;

const DEFAULT_NODES = 3;
const DEFAULT_LEASE_S = 900;
const DEFAULT_TIMEOUT_S = 1_800;
const DEFAULT_QUALIFIER = 'hnb659fds';

const CLUSTER_NAME = /^[a-z][a-z0-9-]{0,23}$/;
const INSTANCE_TYPE = /^[a-z0-9-]+\.[a-z0-9-]+$/;
/** CloudFormation limits the number of tags. Synkti adds two of its own. */
const MAX_TAGS = 40;

const KNOWN: ReadonlySet<string> = new Set<keyof TemporaryClusterOptions>([
  ...(['region', 'endpoint', 'profile', 'workload', 'name', 'nodes', 'instanceTypes', 'capacity'] as const),
  ...(['vpcId', 'subnetIds', 'loadBalancing', 'machine', 'failover', 'lease', 'ready', 'timeout'] as const),
  ...(['tags', 'executionRole', 'qualifier', 'signal', 'onProgress', 'onSignal'] as const),
]);

/**
 * Pure.
 *
 * @param drawName returns a random name
 * @throws TemporaryClusterError OPTION
 */
export function checkOptions(options: TemporaryClusterOptions, drawName: () => string) {
  if (!isObject(options))
    throw wrong('Synkti.createTemporaryCluster requires an object with at least the option workload.');
  const unknown = Object.keys(options).find((key) => !KNOWN.has(key));
  if (unknown !== undefined) throw wrong(`Synkti.createTemporaryCluster has no option "${unknown.slice(0, 60)}".`);
  checkAws(options);
  const nodes = whole('nodes', options.nodes ?? DEFAULT_NODES, 1, 1_000);
  const leaseS = whole('lease', options.lease ?? DEFAULT_LEASE_S, 120, 86_400, ' of seconds');
  const timeoutS = whole('timeout', options.timeout ?? DEFAULT_TIMEOUT_S, 1, 7_200, ' of seconds');
  return {
    workload: workload(options.workload),
    name: clusterName(options.name ?? drawName()),
    nodes,
    capacity: capacity(options),
    instanceTypes: instanceTypes(options.instanceTypes ?? []),
    vpcId: options.vpcId === undefined ? null : id('vpcId', options.vpcId, /^vpc-[0-9a-z]+$/, 'vpc-0123456789abcdef0'),
    subnetIds: subnetIds(options.subnetIds ?? []),
    loadBalancing: options.loadBalancing ?? null,
    machine: options.machine ?? {},
    failover: options.failover ?? {},
    leaseMs: leaseS * 1_000,
    ready: whole('ready', options.ready ?? nodes, 0, nodes),
    timeoutMs: timeoutS * 1_000,
    tags: checkTags(options.tags ?? {}),
    executionRole: options.executionRole === undefined ? null : role(options.executionRole),
    qualifier: id('qualifier', options.qualifier ?? DEFAULT_QUALIFIER, /^[a-z0-9]{1,10}$/, DEFAULT_QUALIFIER),
    signal: options.signal ?? null,
    say: options.onProgress ?? ((_line: string): void => {}),
    onSignal: onSignal(options.onSignal ?? 'delete'),
  };
}

function workload(given: Workload | undefined): Workload {
  if (isObject(given) && typeof given.name === 'string') return given;
  throw wrong('The option workload is missing. Set it, for example to Workload.process({ command: [...] }).');
}

function clusterName(name: string): string {
  if (typeof name === 'string' && CLUSTER_NAME.test(name)) return name;
  const text = String(name);
  const long = text.length > 24 ? ` with ${text.length} characters` : '';
  throw wrong(
    `Invalid name "${text.slice(0, 60)}"${long}. Use at most 24 lowercase letters, digits, and hyphens, and start with a letter.`,
  );
}

function whole(option: string, value: number, least: number, most: number, unit = ''): number {
  if (Number.isInteger(value) && value >= least && value <= most) return value;
  throw wrong(`The option ${option} must be a whole number${unit} from ${least} to ${most}, not ${String(value)}.`);
}

function capacity(options: TemporaryClusterOptions): Omit<CapacityOptions, 'desired'> {
  const given = options.capacity ?? {};
  if ('desired' in given) throw wrong('Set the number of nodes with the option nodes, not with capacity.desired.');
  if (given.instanceTypes !== undefined && options.instanceTypes !== undefined) {
    throw wrong('Set the instance types either with the option instanceTypes or in capacity, not both.');
  }
  return given;
}

function instanceTypes(names: readonly string[]): readonly string[] {
  for (const name of names) id('instanceTypes', name, INSTANCE_TYPE, 'm7g.large');
  return names;
}

function subnetIds(ids: readonly string[]): readonly string[] {
  for (const one of ids) id('subnetIds', one, /^subnet-[0-9a-z-]+$/, 'subnet-0123456789abcdef0');
  return [...new Set(ids)];
}

function checkTags(tags: Readonly<Record<string, string>>): Readonly<Record<string, string>> {
  const entries = Object.entries(tags);
  if (entries.length > MAX_TAGS) throw wrong(`The option tags has ${entries.length} tags. The maximum is ${MAX_TAGS}.`);
  for (const [key, value] of entries) {
    if (/^(aws|synkti):/i.test(key)) throw wrong(`The tag "${key.slice(0, 60)}" is reserved. Use another key.`);
    if (key === '' || key.length > 128 || typeof value !== 'string' || value.length > 256) {
      throw wrong(
        `The tag "${key.slice(0, 60)}" is invalid. A key has 1 to 128 characters, and a value has at most 256.`,
      );
    }
  }
  return tags;
}

const role = (arn: string): string =>
  id('executionRole', arn, /^arn:[a-z-]+:iam::\d{12}:role\/.+$/, 'arn:aws:iam::111122223333:role/deploy');

function onSignal(choice: OnSignal): OnSignal {
  if (choice === 'delete' || choice === 'keep') return choice;
  throw wrong(`The option onSignal must be 'delete' or 'keep', not "${String(choice).slice(0, 60)}".`);
}

function id(option: string, value: string, form: RegExp, example: string): string {
  if (typeof value === 'string' && form.test(value)) return value;
  throw wrong(`The option ${option} must have a form such as ${example}, not "${String(value).slice(0, 100)}".`);
}
