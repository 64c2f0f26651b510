/** Decides what `synkti up` would deploy. It changes nothing. */

import { isDeepStrictEqual } from 'node:util';
import { DescribeAvailabilityZonesCommand } from '@aws-sdk/client-ec2';
import { inParallel } from '../../../aws/parallel.js';
import { specOf } from '../../../aws/tasks/end.js';
import type { QueueStore } from '../../../aws/tasks/store.js';
import type { TaskView } from '../../../aws/tasks/view.js';
import type { TaskSpec } from '../../../core/tasks/queue/task.js';
import { several } from '../../../core/text/format.js';
import { UserError } from '../../../core/text/user-error.js';
import type { Session } from '../account/session.js';
import { readOfferedTypes } from '../doctor/gather-account.js';
import { type Bootstrap, findBootstrap } from './bootstrap.js';
import { keptBucket } from './delete.js';
import { chooseTypes, typeHolds } from './instance-types.js';
import { isLocalZone, readNetwork } from './network.js';
import { dataBucketsOf } from './origin.js';
import { DEFAULTS, NODE_PYTHONS, type UpSettings, upCommand } from './settings.js';
import { findUpStack, isDeployed, readOpenTasks, recordOf, type UpRecord } from './stack.js';
import { bucketsOf } from './team-settings.js';

export interface UpRequest {
  readonly cluster: string;
  readonly named: Partial<UpSettings>;
  /** This is the release of the command. */
  readonly release: string;
  /** This is null if the user has no Python. */
  readonly ownPython: string | null;
}

export interface UpPlan {
  readonly action: 'create' | 'change' | 'upgrade' | 'none';
  /** This is null without a stack. After a creation that failed, it has the settings of that attempt. */
  readonly before: UpRecord | null;
  readonly after: UpRecord;
  readonly bootstrap: Bootstrap['state'];
  readonly openTasks: readonly TaskView[];
  /** No node could run these open tasks and arrays after the change. */
  readonly unfit: readonly string[];
}

/** @throws UserError */
export async function planUp(session: Session, { cluster, named, release, ownPython }: UpRequest): Promise<UpPlan> {
  const found = await findUpStack(session, cluster);
  const before = found && recordOf(found, release);
  const exists = found !== null && isDeployed(found);
  const isUpgrade = exists && found.stored.release !== release;
  if (isUpgrade && Object.keys(named).length > 0) throw upgradeFirst(cluster, found.stored.release, release);

  const defaults = { ...DEFAULTS, python: NODE_PYTHONS.find((one) => one === ownPython) ?? DEFAULTS.python };
  const { network: formerNetwork, ...former }: UpSettings & Partial<UpRecord> = before ?? defaults;
  const settings = { ...former, ...named };
  const { gpus, maxVcpus, python, subnets } = settings;
  const isMoved = !isDeepStrictEqual(subnets, former.subnets);
  if (exists && isMoved) throw cannotMove(cluster, former.subnets);
  const network = exists ? formerNetwork : subnets.length > 0 ? await readNetwork(session, subnets) : undefined;
  const kept = isMoved ? null : before;
  const zones = network?.subnets.map(({ zone }) => zone) ?? kept?.zones ?? (await readZones(session));
  // A Region often has a GPU model in only some of its zones.
  const region = network ? `Your network (${zones.join(', ')})` : session.region;
  const types =
    kept?.maxVcpus === maxVcpus && isDeepStrictEqual(kept.gpus, gpus)
      ? kept.types
      : chooseTypes(gpus, maxVcpus, { region, zones, types: await readOfferedTypes(session, network && zones) });
  const wanted = { ...settings, release, zones, types, ...(network && { network }) };
  if (exists && before !== null && isDeepStrictEqual(before, wanted)) {
    return { action: 'none', before, after: before, bootstrap: 'ready', openTasks: [], unfit: [] };
  }
  const { qualifier, state: bootstrap } = await findBootstrap(session, before?.qualifier);
  const after = { ...wanted, qualifier };
  if (!exists || before === null) return { action: 'create', before, after, bootstrap, openTasks: [], unfit: [] };

  const ownBucket = bucketsOf(after).length === 0 ? null : await keptBucket(session, found);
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
  const unfit = await findUnfit(store, openTasks, before, after);
  return { action: isUpgrade ? 'upgrade' : 'change', before, after, bootstrap, openTasks, unfit };
}

async function findUnfit(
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

const cannotMove = (cluster: string, subnets: readonly string[]): UserError =>
  new UserError(
    `The cluster "${cluster}" runs in ${subnets.join(', ') || 'its own VPC'}, and --subnets applies only when a cluster is created. Create a second cluster with --cluster NAME, or delete this one first:\n  synkti down --cluster ${cluster}`,
  );

export const upgradeFirst = (cluster: string, deployed: string, release: string): UserError =>
  new UserError(
    `The cluster "${cluster}" runs Synkti ${deployed}, but you have ${release} installed.\nUpgrade the cluster first, and then run your command again:\n  ${upCommand(cluster)}`,
  );

/** Like the app of `init tasks`, it leaves out Local Zones, such as us-east-1-bos-1a. */
async function readZones(session: Session): Promise<string[]> {
  const { AvailabilityZones = [] } = await (await session.client('ec2')).send(new DescribeAvailabilityZonesCommand({}));
  return AvailabilityZones.flatMap(({ ZoneName = '', State }) =>
    State === 'available' && !isLocalZone(ZoneName) ? ZoneName : [],
  ).sort();
}
