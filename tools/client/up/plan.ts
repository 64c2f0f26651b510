/** Decides what `synkti up` would deploy. It changes nothing. */

import { isDeepStrictEqual } from 'node:util';
import { DescribeAvailabilityZonesCommand } from '@aws-sdk/client-ec2';
import { inParallel } from '../../../aws/parallel.js';
import { specOf } from '../../../aws/tasks/end.js';
import type { QueueStore } from '../../../aws/tasks/store.js';
import type { TaskView } from '../../../aws/tasks/view.js';
import { several } from '../../../core/text/format.js';
import { UserError } from '../../../core/text/user-error.js';
import type { Session } from '../account/session.js';
import { readOfferedTypes } from '../doctor/gather-account.js';
import { chooseTypes, typeHolds } from './instance-types.js';
import { DEFAULTS, NODE_PYTHONS, type UpSettings, upCommand } from './settings.js';
import { findUpStack, isDeployed, readOpenTasks, recordOf, type UpRecord } from './stack.js';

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
  const { gpus, maxVcpus, python } = { ...(before ?? defaults), ...named };
  const zones = before?.zones ?? (await readZones(session));
  const types =
    before?.maxVcpus === maxVcpus && isDeepStrictEqual(before.gpus, gpus)
      ? before.types
      : chooseTypes(gpus, maxVcpus, { region: session.region, zones, types: await readOfferedTypes(session) });
  const after = { release, gpus, maxVcpus, python, zones, types };
  if (!exists) return { action: 'create', before, after, openTasks: [], unfit: [] };
  if (isDeepStrictEqual(before, after)) return { action: 'none', before, after, openTasks: [], unfit: [] };

  const { store, tasks: openTasks } = await readOpenTasks(session, cluster);
  if (python !== before?.python && openTasks.length > 0) {
    throw new UserError(
      `Python cannot change while tasks are open: ${several(openTasks.map(({ id }) => id))}.\nThey would continue on ${python}, but were submitted for ${before?.python}.\nWait for them, or cancel them. To list them, run:\n  synkti tasks --cluster ${cluster}`,
    );
  }
  const unfit = before?.types.every((type) => types.includes(type)) ? [] : await findUnfit(store, openTasks, types);
  return { action: isUpgrade ? 'upgrade' : 'change', before, after, openTasks, unfit };
}

async function findUnfit(store: QueueStore, tasks: readonly TaskView[], types: readonly string[]): Promise<string[]> {
  // The tasks of an array need the same resources, so one request is enough for it.
  const byName = new Map(tasks.map((task) => [task.array ?? task.id, task]));
  const names = await inParallel([...byName], async ([name, task]) => {
    const spec = await specOf(store, task);
    return spec === null || types.some((type) => typeHolds(type, spec)) ? [] : [name];
  });
  return names.flat();
}

export const upgradeFirst = (cluster: string, deployed: string, release: string): UserError =>
  new UserError(
    `The cluster "${cluster}" has Synkti ${deployed}, but this command has ${release}.\nAn upgrade is a step of its own. Run it, and then this command again:\n  ${upCommand(cluster)}`,
  );

/** Like the app of `init tasks`, it leaves out Local Zones, such as us-east-1-bos-1a. */
async function readZones(session: Session): Promise<string[]> {
  const { AvailabilityZones = [] } = await (await session.client('ec2')).send(new DescribeAvailabilityZonesCommand({}));
  return AvailabilityZones.flatMap(({ ZoneName = '', State }) =>
    State === 'available' && !/\d-/.test(ZoneName) ? ZoneName : [],
  ).sort();
}
