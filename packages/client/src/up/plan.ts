/** Decides what `synkti up` would deploy. It changes nothing. */

import { isDeepStrictEqual } from 'node:util';
import { DescribeAvailabilityZonesCommand } from '@aws-sdk/client-ec2';
import { inParallel } from '@synkti/aws/parallel';
import { specOf } from '@synkti/aws/tasks/end';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { whyTooOld } from '@synkti/core/releases';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { several } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import type { Session } from '../account/session.ts';
import { readIdentity } from '../doctor/gather.ts';
import { readOfferedTypes } from '../doctor/gather-account.ts';
import { type Bootstrap, findBootstrap } from './bootstrap.ts';
import { isImageCurrent, type MachineImage, readImage } from './image.ts';
import { chooseTypes, typeHolds } from './instance-types.ts';
import { isLocalZone, readNetwork } from './network.ts';
import { dataBucketsOf } from './origin.ts';
import { DEFAULTS, defaultPython, type UpSettings, upCommand } from './settings.ts';
import { findKeptBucket, findUpStack, isDeployed, readOpenTasks, recordOf, type UpRecord } from './stack.ts';
import { bucketsOf } from './team-settings.ts';
import { resolveVolumeKey } from './volume-key.ts';

export interface UpRequest {
  readonly cluster: string;
  readonly named: Partial<UpSettings>;
  /** This is the release of the command. */
  readonly release: string;
  /** This is null if the user has no Python. */
  readonly ownPython: string | null;
  /** This is true if a newer machine image is a reason to deploy. */
  readonly updatesImage?: boolean;
  /** This is true if the user has passed `--yes`, which suggested commands then have too. */
  readonly isConfirmed?: boolean;
}

export interface UpPlan {
  readonly action: 'create' | 'change' | 'upgrade' | 'none';
  /** This is null without a stack. After a creation that failed, it has the settings of that attempt. */
  readonly before: UpRecord | null;
  readonly after: UpRecord;
  readonly bootstrap: Bootstrap['state'];
  /** This is the ARN of the bootstrap's permissions boundary. It is absent if there is none, or if nothing is deployed. */
  readonly bootstrapBoundary?: string | undefined;
  /** This is absent for a new cluster, and if the plan switches between the images with and without GPUs. */
  readonly image?: MachineImage | undefined;
  readonly openTasks: readonly TaskView[];
  /** No node could run these open tasks and arrays after the change. */
  readonly unfit: readonly string[];
}

/**
 * Compares the deployed cluster with the requested settings, and returns what a deployment would create or change.
 * @throws UserError
 */
export async function planUp(session: Session, request: UpRequest): Promise<UpPlan> {
  const { cluster, release, ownPython } = request;
  const found = await findUpStack(session, cluster);
  const before = found && recordOf(found, release);
  const exists = found !== null && isDeployed(found);
  const tooOld = exists && whyTooOld(cluster, found.stored.release, release);
  if (tooOld) throw new UserError(`${tooOld}\nAfter each installation, run:\n  ${upCommand(cluster, {})}`);
  const defaults = { ...DEFAULTS, python: defaultPython(ownPython) };
  const { network: formerNetwork, ...former }: UpSettings & Partial<UpRecord> = before ?? defaults;
  const settings = { ...former, ...(await withArns(session, request.named, former)) };
  const isUpgrade = exists && found.stored.release !== release;
  if (isUpgrade && !isDeepStrictEqual(settings, former)) {
    throw upgradeFirstError(cluster, found.stored.release, release, request.isConfirmed);
  }

  const { gpus, maxVcpus, python, subnets } = settings;
  const isMoved = !isDeepStrictEqual(subnets, former.subnets);
  if (exists && isMoved) throw subnetChangeError(cluster, former.subnets);
  const network = exists ? formerNetwork : subnets.length > 0 ? await readNetwork(session, subnets) : undefined;
  const kept = isMoved ? null : before;
  const zones = network?.subnets.map(({ zone }) => zone) ?? kept?.zones ?? (await readZones(session));
  // A Region often has a GPU model in only some of its zones.
  const region = network ? `Your network (${zones.join(', ')})` : session.region;
  const types =
    kept?.maxVcpus === maxVcpus && isDeepStrictEqual(kept.gpus, gpus)
      ? kept.types
      : chooseTypes(gpus, maxVcpus, { region, zones, types: await readOfferedTypes(session, network && zones) });
  const desired = { ...settings, release, zones, types, ...(network && { network }) };
  const keepsImage = exists && (gpus.length === 0) === (former.gpus.length === 0);
  const image = keepsImage ? await readImage(session, found.stack) : undefined;
  const needsImage = request.updatesImage === true && image !== undefined && !isImageCurrent(image);
  if (exists && before !== null && isDeepStrictEqual(before, desired) && !needsImage) {
    return { action: 'none', before, after: before, bootstrap: 'ready', image, openTasks: [], unfit: [] };
  }
  const { qualifier, state: bootstrap, boundary } = await findBootstrap(session, before?.qualifier);
  const bootstrapBoundary = boundary === undefined ? undefined : await policyArn(session, boundary);
  // A boundary can take permissions from running tasks, so an existing cluster gets one only by the flag.
  const adopted = exists || request.named.permissionsBoundary === null ? null : (bootstrapBoundary ?? null);
  const after = { ...desired, qualifier, permissionsBoundary: settings.permissionsBoundary ?? adopted };
  const common = { before, after, bootstrap, bootstrapBoundary, image };
  if (!exists || before === null) return { ...common, action: 'create', openTasks: [], unfit: [] };

  const ownBucket = bucketsOf(after).length === 0 ? null : await findKeptBucket(session, found);
  if (ownBucket !== null && bucketsOf(after).includes(ownBucket)) {
    throw new UserError(
      `${ownBucket} is the cluster's own bucket, which tasks are not allowed to access. To give a task the results of another task, use --results-from ID when you run it.`,
    );
  }
  const { store, tasks: openTasks } = await readOpenTasks(session, cluster);
  if (python !== before.python && openTasks.length > 0) {
    throw new UserError(
      `Python cannot change while tasks are open: ${several(openTasks.map(({ id }) => id))}.\nThey would continue on ${python}, but were submitted for ${before.python}.\nWait for them, or cancel them. To list them, run:\n  synkti tasks --cluster ${cluster}`,
    );
  }
  const unfit = await findUnfitTasks(store, openTasks, before, after);
  return { ...common, action: isUpgrade ? 'upgrade' : 'change', openTasks, unfit };
}

/** Replaces the names of a boundary and of a key with their ARNs, which the stack stores. @throws UserError */
async function withArns(
  session: Session,
  named: Partial<UpSettings>,
  former: UpSettings,
): Promise<Partial<UpSettings>> {
  const { permissionsBoundary: boundary, volumeKey } = named;
  return {
    ...named,
    ...(boundary && { permissionsBoundary: await policyArn(session, boundary) }),
    ...(volumeKey && volumeKey !== former.volumeKey && { volumeKey: await resolveVolumeKey(session, volumeKey) }),
  };
}

/** Returns an ARN as it is, and turns a name into the ARN of that policy in the caller's account. */
async function policyArn(session: Session, nameOrArn: string): Promise<string> {
  if (nameOrArn.startsWith('arn:')) return nameOrArn;
  const { account, arn } = await readIdentity(session);
  return `arn:${arn.split(':')[1]}:iam::${account}:policy/${nameOrArn}`;
}

/**
 * Returns the open tasks and arrays that no node could run after the change, for lack of an instance type or a bucket.
 */
async function findUnfitTasks(
  store: QueueStore,
  tasks: readonly TaskView[],
  before: UpRecord,
  after: UpRecord,
): Promise<string[]> {
  const removed = bucketsOf(before).filter((bucket) => !bucketsOf(after).includes(bucket));
  if (removed.length === 0 && before.types.every((type) => after.types.includes(type))) return [];
  const fits = (spec: TaskSpec): boolean =>
    after.types.some((type) => typeHolds(type, spec)) && !dataBucketsOf(spec).some((one) => removed.includes(one));
  // The tasks of an array need the same resources, so one request is enough for it.
  const byName = new Map(tasks.map((task) => [task.array ?? task.id, task]));
  const names = await inParallel([...byName], async ([name, task]) => {
    const spec = await specOf(store, task);
    return spec === null || fits(spec) ? [] : [name];
  });
  return names.flat();
}

const subnetChangeError = (cluster: string, subnets: readonly string[]): UserError =>
  new UserError(
    `The cluster "${cluster}" runs in ${subnets.join(', ') || 'its own VPC'}, and --subnets applies only when a cluster is created. Create a second cluster with --cluster NAME, or delete this one first:\n  synkti down --cluster ${cluster}`,
  );

/**
 * Returns the error that asks the user to upgrade the cluster to the installed release before they repeat their
 * command.
 */
export const upgradeFirstError = (cluster: string, deployed: string, release: string, isConfirmed = false): UserError =>
  new UserError(
    `The cluster "${cluster}" runs Synkti ${deployed}, but you have ${release} installed.\nUpgrade the cluster first, and then run your command again:\n  ${upCommand(cluster)}${isConfirmed ? ' --yes' : ''}`,
  );

/**
 * Returns the Region's available zones. Like the app of `init tasks`, it leaves out Local Zones, such as
 * us-east-1-bos-1a.
 */
async function readZones(session: Session): Promise<string[]> {
  const { AvailabilityZones = [] } = await (await session.client('ec2')).send(new DescribeAvailabilityZonesCommand({}));
  return AvailabilityZones.flatMap(({ ZoneName = '', State }) =>
    State === 'available' && !isLocalZone(ZoneName) ? ZoneName : [],
  ).sort();
}
