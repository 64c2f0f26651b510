import { cached } from '../cached.ts';
import { hash32 } from '../rng.ts';
import type { LaunchSpec, Spec } from './spec.ts';

/** The origin of a node. */
export interface Origin {
  /** Version of the launch template; null: unknown. */
  readonly templateVersion: number | null;
  /** The `templateDigest` of the spec at the launch; absent or null: the spec had none. */
  readonly templateDigest?: string | null | undefined;
}

/**
 * A short text that identifies what a node runs: the version of its launch template, and digests of the template and
 * the workloads. Nodes with an outdated revision are replaced. A change of policies, of the number of slots,
 * or of replicas replaces no node. release/drift.ts has the rules for instance types, subnets, and machine images.
 */
export const revisionOf = (origin: Origin, spec: Pick<Spec, 'workloads'>): string =>
  revisionWith(origin, workloadsDigest(spec));

/** The same from the digest of the workloads. */
export function revisionWith({ templateVersion, templateDigest }: Origin, workloads: string): string {
  const template = templateDigest ? hash32(templateDigest).toString(36) : '';
  return `${templateVersion}.${template}.${workloads}`;
}

/** A node needs the digest at every step, and it changes only with the spec. */
const digests = new WeakMap<Spec['workloads'], string>();

export function workloadsDigest({ workloads }: Pick<Spec, 'workloads'>): string {
  return digests.get(workloads) ?? rememberDigest(workloads, workloads);
}

const storedForms = new WeakMap<Spec['workloads'], unknown>();

/** The workloads as the spec stores them, including fields that only a later release knows. */
export const storedWorkloads = ({ workloads }: Pick<Spec, 'workloads'>): unknown =>
  storedForms.get(workloads) ?? workloads;

/**
 * Computes the digest from the workloads as they are stored. So nodes of two releases agree, even if one of them does
 * not know a field or has another default.
 */
export function rememberDigest(workloads: Spec['workloads'], stored: unknown): string {
  const digest = hash32(JSON.stringify((stored as readonly Stored[]).map(withFirstDefaults))).toString(36);
  digests.set(workloads, digest);
  storedForms.set(workloads, stored);
  return digest;
}

type Stored = Readonly<Record<string, unknown>>;

/**
 * The digest is computed with these fields and defaults, in this order. Stored revisions depend on them, so they never
 * change. Other fields have no default here.
 */
const BASE = {
  name: undefined,
  port: null,
  environment: {},
  secrets: undefined,
  health: null,
  inFlightPath: null,
  targetGroupArns: [],
  stopTimeoutMs: 30_000,
};
const HEALTH = { path: undefined, intervalMs: 5_000, timeoutMs: 2_000, healthyAfter: 2, unhealthyAfter: 3 };
const MOUNT = { source: undefined, target: undefined, readOnly: true };
const PLACED = { replicas: undefined, memoryMiB: undefined, gpuMemoryMiB: undefined, kind: undefined };
const KINDS: Readonly<Record<string, object>> = {
  process: { ...PLACED, command: undefined, workingDirectory: null },
  container: {
    ...PLACED,
    image: undefined,
    args: [],
    gpus: 0,
    shmSizeMiB: undefined,
    roleArn: undefined,
    mounts: [],
    needsInstanceMetadata: undefined,
  },
  tasks: {
    kind: undefined,
    memoryMiB: null,
    gpuMemoryMiB: 0,
    maxTasks: 4,
    leaseMs: 60_000,
    processes: undefined,
    useImageUser: undefined,
    needsInstanceMetadata: undefined,
    shmSizeMiB: undefined,
  },
};

function withFirstDefaults(workload: Stored): object {
  const given = present(workload);
  const { kind, health, mounts } = given as { kind: string; health?: Stored; mounts?: readonly Stored[] };
  return {
    ...BASE,
    ...KINDS[kind],
    ...given,
    ...(health === undefined ? {} : { health: { ...HEALTH, ...present(health) } }),
    ...(mounts === undefined ? {} : { mounts: mounts.map((mount) => ({ ...MOUNT, ...present(mount) })) }),
    // The number of replicas stays out of the digest, so that a change of it replaces no node.
    replicas: undefined,
  };
}

/** Null means absent. */
const present = (fields: Stored): Stored =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== null));

/** The part of a revision that identifies the workloads. */
export const digestOf = (revision: string): string => revision.slice(revision.lastIndexOf('.') + 1);

/** The revision of a spec, and how every up-to-date revision ends if the template's version does not count. */
const wantedBy = cached((spec: Spec) => {
  const revision = revisionOf(spec.launch, spec);
  return { revision, ending: isExact(spec.launch) ? null : unversioned(revision) };
});

export const wantedRevision = (spec: Spec): string => wantedBy(spec).revision;

/** True if a node with this revision is up to date. */
export function isCurrent(revision: string, spec: Spec): boolean {
  const wanted = wantedBy(spec);
  return revision === wanted.revision || unversioned(revision) === wanted.ending;
}

const unversioned = (revision: string): string => revision.slice(revision.indexOf('.'));

/** True if two revisions have the same template and workloads, wherever their nodes run. */
export function isSameVersion(...revisions: [string, string]): boolean {
  const [a = '', b = ''] = revisions.map((revision) => revision.replace(DISPLACEMENT, ''));
  // Without a digest of the template, which leaves two dots in a row, only its version tells two templates apart.
  return a === b || (!a.includes('..') && unversioned(a) === unversioned(b));
}

/** True if a node has the spec's template according to its tags. Its machine image may be an earlier one. */
export const isTemplateCurrent = ({ templateVersion, templateDigest }: Origin, launch: LaunchSpec): boolean =>
  templateVersion === launch.templateVersion ||
  (!isExact(launch) && withoutImage(templateDigest) === withoutImage(launch.templateDigest));

/** A template's digest ends with the ID of the machine image, if only the deployment resolves that. */
export const withoutImage = (templateDigest: string | null | undefined): string | null =>
  templateDigest?.replace(/-ami-\w+$/, '') ?? null;

/** Where a node runs. */
export interface NodePool {
  readonly instanceType: string;
  /** Absent or null: unknown. */
  readonly subnetId?: string | null | undefined;
}

/** Zones are not compared, because an app can import a subnet with the wrong one. */
export const hasPool = ({ pools }: Pick<LaunchSpec, 'pools'>, { instanceType, subnetId }: NodePool): boolean =>
  pools.some((pool) => pool.instanceType === instanceType && pool.subnetId === (subnetId ?? pool.subnetId));

const DISPLACEMENT = /-\w+/;

/** The revision of a node outside the spec's pools. No spec has it, and it tells the nodes of two pools apart. */
export const displaced = (revision: string, { instanceType, subnetId }: NodePool): string =>
  revision.replace(/\.\w+$/, `-${hash32(`${instanceType} ${subnetId}`).toString(36)}$&`);

export const isDisplaced = (revision: string): boolean => DISPLACEMENT.test(revision);

/** True if only nodes with exactly this template version are up to date. */
const isExact = ({ templateDigest, exactVersion }: LaunchSpec): boolean =>
  templateDigest === undefined || exactVersion === true;
