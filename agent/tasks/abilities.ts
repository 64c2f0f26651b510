/** Keeps the list of this node's abilities in the bucket: see core/tasks/queue/nodes/abilities.ts. */
import { abilitiesKey, RENEW_ABILITIES_MS, writeAbilities } from '@synkti/core/tasks/queue/nodes/abilities';
import { SECOND_MS } from '@synkti/core/units';
import type { TasksHostOptions } from './host.ts';

const ATTEMPT_MS = 10 * SECOND_MS;

/**
 * Uploads the list of this node's abilities, and keeps renewing it in the background. It resolves after the first
 * attempt.
 */
export async function publishAbilities(node: Pick<TasksHostOptions, 'store' | 'nodeId' | 'workload'>): Promise<void> {
  const body = writeAbilities(node.workload.inspection === true ? ['inspection'] : []);
  const { ok } = await node.store.call({ op: 'put', key: abilitiesKey(node.nodeId), body }, ATTEMPT_MS);
  setTimeout(() => void publishAbilities(node), ok ? RENEW_ABILITIES_MS : ATTEMPT_MS).unref();
}
