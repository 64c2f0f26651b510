/**
 * Waits for the boot script, which starts the agent first, and then downloads images and files. Meanwhile, the agent
 * reports progress in an instance tag, so that others can tell a slow download from a stuck one. It measures progress
 * in bytes written to disk, which works for every kind of download.
 */
import { existsSync, readFileSync } from 'node:fs';
import { pause } from '@synkti/aws/pause';
import { type Progress, progressTag } from '@synkti/core/cloud/tags';
import { sum } from '@synkti/core/sum';
import type { Context } from '@synkti/core/time';
import { MIB, MINUTE_MS } from '@synkti/core/units';

const POLL_MS = 1_000;
/**
 * Less than this does not count as progress, because logs are written too. A higher value makes slow downloads look
 * stuck.
 */
const MIN_PROGRESS_MIB = 64;
/** Each report calls the EC2 API, whose rate limit is shared by the whole account. */
const MIN_REPORT_INTERVAL_MS = MINUTE_MS;

/** The zero-based column of /proc/diskstats that counts written sectors. */
const SECTORS_WRITTEN_COLUMN = 9;
const SECTOR_BYTES = 512;

interface WaitOptions {
  /** The file that the boot script creates when it has finished, or null if there is nothing to wait for. */
  readonly markerFile: string | null;
  readonly clock: () => Context;
  readonly signal: AbortSignal;
  /** Writes the instance's state tag, and returns whether that succeeded. */
  readonly report: (value: string) => Promise<boolean>;
  /** Returns how much has been written since the boot. The default is the sum over all disks. */
  readonly writtenMiB?: () => number;
  /** The interval between checks of the marker file and the disks. */
  readonly pollMs?: number;
}

/** Returns true once the marker file exists, or false if the signal aborts first. */
export async function waitUntilPrepared(options: WaitOptions): Promise<boolean> {
  const { markerFile, clock, signal, report, writtenMiB = readWrittenMiB, pollMs = POLL_MS } = options;
  let progress: Progress = { atMs: clock().wallMs, writtenMiB: writtenMiB() };
  let lastReportMs = Number.NEGATIVE_INFINITY;
  /** The value of the last report, or null if that report failed and must be repeated. */
  let reportedValue: string | null = null;
  while (!signal.aborted) {
    if (markerFile === null || existsSync(markerFile)) return true;
    const { nowMs, wallMs } = clock();
    const written = writtenMiB();
    if (written - progress.writtenMiB >= MIN_PROGRESS_MIB) progress = { atMs: wallMs, writtenMiB: written };
    const value = progressTag(progress);
    if (value !== reportedValue && nowMs - lastReportMs >= MIN_REPORT_INTERVAL_MS) {
      reportedValue = (await report(value)) ? value : null;
      lastReportMs = nowMs;
    }
    await pause(pollMs, signal);
  }
  return false;
}

/** Returns 0 on a system that has no disk statistics. */
function readWrittenMiB(): number {
  try {
    return parseWrittenMiB(readFileSync('/proc/diskstats', 'utf8'));
  } catch {
    return 0;
  }
}

/** Adds up the writes of all devices. A write counts for both its partition and its disk, which does no harm here. */
export function parseWrittenMiB(diskstats: string): number {
  const sectors = sum(
    diskstats
      .split('\n')
      .map((line) => Number(line.trim().split(/\s+/)[SECTORS_WRITTEN_COLUMN] ?? 0))
      .filter(Number.isFinite),
  );
  return (sectors * SECTOR_BYTES) / MIB;
}
