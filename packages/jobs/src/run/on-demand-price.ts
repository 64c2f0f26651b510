/** Finds the price that the plan of `synkti run` shows for a task with `--on-demand` or `--on-demand-after`. */

import type { Room } from '@synkti/aws/tasks/room';
import type { Session } from '@synkti/client';
import { readOnDemand } from '@synkti/client/prices';
import type { Unseen } from '@synkti/client/view';
import { estimatedPrice, instanceSize } from '@synkti/core/hardware/instance-sizes';
import { needsGpu } from '@synkti/core/sizes/gpus';
import type { Spec } from '@synkti/core/spec/spec';
import { taskNeed } from '@synkti/core/tasks/need';
import { hasType, namedTypes, offersOnDemand } from '@synkti/core/tasks/node-types';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { countText, showSpan } from '@synkti/core/text/format';
import { HOUR_MS } from '@synkti/core/units';
import { dollarText } from '../tasks/reports/cost.ts';

export interface OnDemandPrice {
  /** The number of lost nodes after which the price applies. */
  readonly after: number;
  /** The cheapest type that holds the task, judging by its size. EC2 can choose another one. */
  readonly instanceType: string;
  /** The price of the whole instance. It is null if neither the price list nor the type's size is known. */
  readonly usdPerHour: number | null;
  /** This says why the price is not that of the AWS Price List. It is null if it is. */
  readonly estimatedBecause: string | null;
}

function estimateHourlyPrice(type: string): number | null {
  const size = instanceSize(type);
  return size && estimatedPrice(size);
}

/** Returns the cluster's instance type with the lowest estimated price that can hold the task. */
function cheapestType(task: TaskSpec, spec: Spec, room: Room): string | undefined {
  const limits = { memoryMiB: room.allowed?.memoryMiB ?? null, totalVCpuMax: spec.scaling?.totalVCpuMax };
  const mayHoldTask = (type: string): boolean => {
    const types = namedTypes([type]);
    // `hasType` ignores the GPUs of a task if none of the given types has any.
    const lacksGpus = needsGpu(taskNeed(task)) && types?.[0]?.gpus === 0;
    return types === null || (!lacksGpus && hasType(task, { ...limits, types }));
  };
  const rank = (type: string): number => estimateHourlyPrice(type) ?? Number.MAX_VALUE;
  const types = spec.launch.pools.map(({ instanceType }) => instanceType);
  return types.filter(mayHoldTask).sort((a, b) => rank(a) - rank(b))[0];
}

/**
 * Returns the price of the cheapest On-Demand node for a task. Returns null if the task will not get one: it asks for
 * none, runs locally, or is about to be refused.
 */
export async function readOnDemandPrice(
  session: Session,
  task: TaskSpec,
  spec: Spec,
  room: Room,
): Promise<OnDemandPrice | null> {
  const { onDemandAfter: after } = task;
  if (after === undefined || session.local !== undefined || !offersOnDemand(spec)) return null;
  const instanceType = cheapestType(task, spec, room);
  if (instanceType === undefined) return null;
  const unseen: Unseen[] = [];
  const listed = (await readOnDemand(session, [instanceType], new Map(), unseen)).get(instanceType);
  if (listed !== undefined) return { after, instanceType, usdPerHour: listed, estimatedBecause: null };
  const estimatedBecause = unseen[0]?.why.replace(/\.$/, '') ?? 'an emulator has no price list';
  return { after, instanceType, usdPerHour: estimateHourlyPrice(instanceType), estimatedBecause };
}

/** Says when a task gets an On-Demand node and what that costs per hour, and in total if `expectedMs` is given. */
export function onDemandPriceText(price: OnDemandPrice, expectedMs: number | null): string {
  const { after, instanceType, usdPerHour, estimatedBecause } = price;
  const when = after === 0 ? 'from the start' : `after ${countText(after, 'lost node')}, and Spot until then`;
  if (usdPerHour === null) return `${when}; the price of ${instanceType} is unknown (${estimatedBecause})`;
  const total =
    expectedMs === null ? '' : `, or ${dollarText((usdPerHour * expectedMs) / HOUR_MS)} for ${showSpan(expectedMs)}`;
  const source = estimatedBecause === null ? 'AWS Price List' : `estimated from its size: ${estimatedBecause}`;
  return `${when}; a node such as ${instanceType} costs ${dollarText(usdPerHour)} an hour On-Demand${total} (${source})`;
}
