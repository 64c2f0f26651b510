import { createHash } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { NODE_RETRIES } from '@synkti/aws/retry';
import { afterAll, describe, expect, it } from 'vitest';
import { createMeter } from '../../../tasks/bucket/bandwidth.ts';
import { createDownloader } from '../../../tasks/bucket/download.ts';

describe('the download of a file with several parts', () => {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-download-'));
  afterAll(() => rmSync(folder, { recursive: true, force: true }));
  const content = Buffer.alloc(9 * 1_048_576 + 5, 'weights');
  const sha256 = createHash('sha256').update(content).digest('hex');

  /** A part has more chunks than one system call can write. */
  function download(stored: Buffer, name: string): Promise<void> {
    const downloader = createDownloader(
      {
        retryPolicy: NODE_RETRIES,
        async get(_from, range) {
          const part = stored.subarray(range?.first, (range?.last ?? 0) + 1);
          return Array.from({ length: Math.ceil(part.length / 1_500) }, (_, n) =>
            part.subarray(n * 1_500, (n + 1) * 1_500),
          );
        },
      },
      createMeter(
        () => performance.now(),
        () => {},
      ),
    );
    return downloader.downloadFile(
      { bucket: null, key: name },
      content.length,
      sha256,
      join(folder, name),
      new AbortController().signal,
    );
  }

  it('writes all chunks in their order', async () => {
    await download(content, 'whole');
    expect(readFileSync(join(folder, 'whole')).equals(content)).toBe(true);
  });

  it.each([
    ['shorter', content.subarray(0, -1)],
    ['changed', Buffer.from(content).fill(0, 9_000_000, 9_000_001)],
  ])('rejects a %s object', async (name, stored) => {
    await expect(download(stored, name)).rejects.toThrow(`${name} has an unexpected length or digest`);
  });
});
