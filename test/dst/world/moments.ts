import type { StoreCall } from '@synkti/core/cloud/store-calls';
import { LEASES, OPEN } from '@synkti/core/tasks/queue/keys';

/** What a line of a story can wait for. */
export const MOMENTS = [
  'launch',
  'boot',
  'serving',
  'draining',
  'cordon',
  'resize',
  'task-start',
  'version-failed',
  'trial',
  'version-proven',
  'baking',
  'halt',
  'rollback',
  'repair',
  'canary',
  'canary-admitted',
  'postponement',
  'poll',
  'claim',
] as const;

export type Moment = (typeof MOMENTS)[number];

export const MOMENTS_BY_LOG_CODE: Readonly<Record<string, Moment>> = {
  leaving: 'draining',
  'trial-started': 'trial',
  'version-proven': 'version-proven',
  'update-halted': 'halt',
  'repair-replacing': 'repair',
  'canary-started': 'canary',
  'canary-admitted': 'canary-admitted',
  'replacement-postponed': 'postponement',
};

export function momentOfRequest(call: StoreCall): Moment | null {
  if (call.op === 'list' && call.prefix === OPEN) return 'poll';
  return call.op === 'put' && call.etag === null && call.key.startsWith(LEASES) ? 'claim' : null;
}
