import type { StoreCall } from '../../../core/cloud/store-calls.js';
import { LEASES, OPEN } from '../../../core/tasks/queue/keys.js';

/** What a line of a story can wait for. */
export const MOMENTS = [
  'launch',
  'serving',
  'draining',
  'cordon',
  'resize',
  'task-start',
  'version-failed',
  'poll',
  'claim',
] as const;

export type Moment = (typeof MOMENTS)[number];

export function momentOfRequest(call: StoreCall): Moment | null {
  if (call.op === 'list' && call.prefix === OPEN) return 'poll';
  return call.op === 'put' && call.etag === null && call.key.startsWith(LEASES) ? 'claim' : null;
}
