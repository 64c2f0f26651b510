import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { at } from '@synkti/core/test/fixtures';
import { monoMs, wallMs } from '@synkti/core/time';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { parseWrittenMiB, waitUntilPrepared } from '../../start/prepared.ts';

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'synkti-prepared-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

/** Simulates a boot of ten minutes. `writtenMiB`: bytes that the disks have written after each step. */
async function boot(writtenMiB: readonly number[]): Promise<readonly string[]> {
  const marker = join(folder, 'prepared');
  const reported: string[] = [];
  let looks = 0;
  const done = await waitUntilPrepared({
    markerFile: marker,
    clock: () => ({ ...at(0), nowMs: monoMs(looks * 60_000), wallMs: wallMs(looks * 60_000) }),
    signal: new AbortController().signal,
    writtenMiB: () => {
      const written = writtenMiB[looks++] ?? 0;
      if (looks === writtenMiB.length) writeFileSync(marker, '');
      return written;
    },
    pollMs: 0,
    report: async (value) => {
      reported.push(value);
      return true;
    },
  });
  expect(done).toBe(true);
  return reported;
}

describe('untilPrepared', () => {
  it('reports the time of the last progress, and nothing while a download is blocked', async () => {
    expect(await boot([0, 10, 500, 1_000, 1_010, 1_020, 1_030])).toEqual([
      'preparing 0 0',
      'preparing 120 500',
      'preparing 180 1000',
    ]);
  });

  it('does not wait without a boot script, or after a signal', async () => {
    const report = async (): Promise<boolean> => expect.unreachable();
    const signal = new AbortController().signal;
    expect(await waitUntilPrepared({ markerFile: null, clock: () => at(0), signal, report })).toBe(true);
    const marker = join(folder, 'missing');
    expect(
      await waitUntilPrepared({ markerFile: marker, clock: () => at(0), signal: AbortSignal.abort(), report }),
    ).toBe(false);
  });
});

it('reads the written bytes from /proc/diskstats', () => {
  const line = (sectors: number): string => ` 259 0 nvme0n1 11 0 1024 5 20 0 ${sectors} 7 0 9 12 0 0 0 0`;
  expect(parseWrittenMiB(`${line(4_096)}\n${line(2_048)}\n`)).toBe(3);
});
