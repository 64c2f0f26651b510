/**
 * Reads the tags in which a node stores only a sentence. The previous release writes and reads the same sentences, so their
 * words are part of the format.
 */
import { CORDONED, FAILED_PULL, FAILED_WORKER, LIMIT_REASON } from '../../cloud/tags.ts';

type Tag = string | null | undefined;

export const waitsForLaunchLimit = (blockedDisruption: Tag): boolean =>
  blockedDisruption?.endsWith(LIMIT_REASON) === true;

export const isCordoned = (blockedDisruption: Tag): boolean => blockedDisruption?.includes(CORDONED) === true;

/** Returns what has failed, by the check of a `failedCheck` tag. */
export const failedPart = (check: string): 'image' | 'worker' | 'workload' =>
  check.includes(FAILED_PULL) ? 'image' : check === FAILED_WORKER ? 'worker' : 'workload';

/** In a rehearsal, the same check has another port on each node. */
export const withoutPort = (check: string): string => check.replace(/port \d+/g, '');
