/** Repeats the installation of pinned packages while their index is down: see core/tasks/versions/index-outage.ts. */
import { setTimeout as sleep } from 'node:timers/promises';
import { leaseKey } from '@synkti/core/tasks/queue/keys';
import { MAX_RECORD_TEXT, parseLease } from '@synkti/core/tasks/queue/parse';
import type { CheckpointRef } from '@synkti/core/tasks/queue/task';
import {
  DOWNLOAD_PATIENCE_MS,
  downloadPatienceMs,
  downloadPauseMs,
  PREPARATION_PATIENCE_MS,
} from '@synkti/core/tasks/versions/index-outage';
import { showSpan } from '@synkti/core/text/format';
import { MINUTE_MS } from '@synkti/core/units';
import { isDownloadFailure } from '../inputs/workdir.ts';
import type { PinStoreOptions } from './pin-store.ts';

export interface DownloadOptions extends PinStoreOptions {
  /** The checkpoint from which the execution resumes, if any. */
  readonly restore: CheckpointRef | null;
  /** Lets tests replace the clock. */
  readonly downloadClock?: typeof REAL_CLOCK;
}

const REAL_CLOCK = {
  nowMs: (): number => performance.now(),
  sleep: (ms: number, signal: AbortSignal): Promise<void> => sleep(ms, undefined, { signal }),
};

/** Calls `install` until it succeeds, fails for another reason than a download, or has used up the task's time for that. */
export async function repeatDownload<T>(
  install: () => Promise<T>,
  options: DownloadOptions,
  signal: AbortSignal,
): Promise<T> {
  const { note, downloadClock: clock = REAL_CLOCK } = options;
  let untilMs = 0;
  for (let failures = 0; ; failures++) {
    try {
      const result = await install();
      if (failures > 0) note('The node has downloaded the packages after all.');
      return result;
    } catch (error) {
      if (!isDownloadFailure(error)) throw error;
      if (failures === 0) untilMs = clock.nowMs() + (await readPatienceMs(options, signal));
      const leftMs = untilMs - clock.nowMs();
      if (leftMs <= 0) throw error;
      const span = showSpan(Math.ceil(leftMs / MINUTE_MS) * MINUTE_MS);
      if (failures === 0)
        note(`The node cannot download the task's packages. It keeps trying for ${span}, without using a retry.`);
      await clock.sleep(Math.min(leftMs, downloadPauseMs(failures, { next: Math.random })), signal);
    }
  }
}

async function readPatienceMs(
  { spec, fencingToken, restore, transfer }: DownloadOptions,
  signal: AbortSignal,
): Promise<number> {
  // Only a preparation has no lease.
  if (fencingToken === 0) return PREPARATION_PATIENCE_MS;
  const chunks = await transfer
    .get({ bucket: null, key: leaseKey(spec) }, null, MAX_RECORD_TEXT, signal)
    .catch(() => []);
  const lease = parseLease(Buffer.concat(chunks).toString('utf8'));
  if (lease.ok) return downloadPatienceMs(lease.value, fencingToken, restore !== null);
  // An outage of the network can hit S3 too.
  return fencingToken > 1 || restore !== null ? DOWNLOAD_PATIENCE_MS : 0;
}
