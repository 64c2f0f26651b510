import { appendFileSync, mkdtempSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { KEPT_LOG_BYTES } from '@synkti/core/tasks/queue/reports/live-log';
import { MIB } from '@synkti/core/units';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { openLogFile, openTaskLogFile, readAfter, readOutput, rotate } from '../../drivers/log-file.ts';

describe('the log of a program that prints quickly', () => {
  let folder = '';
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'synkti-log-'));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  it('keeps its end, and says that the start is missing', async () => {
    const path = join(folder, 'task.log');
    const file = openLogFile(path, 1_000, 1_000_000);
    appendFileSync(path, 'a'.repeat(1_500));
    expect(rotate(file.fd, path, 1_000)).toBe(true);
    expect((await readOutput(path)).toString()).toBe('a'.repeat(1_500));
    appendFileSync(path, `${'b'.repeat(50_000)}${'c'.repeat(1_999)}\n`);
    expect(rotate(file.fd, path, 1_000)).toBe(true);
    appendFileSync(path, 'end\n');
    expect((await readOutput(path)).toString()).toBe(`(truncated)\n${'c'.repeat(1_999)}\nend\n`);
    expect(statSync(`${path}.1`).size).toBeLessThan(2_100);
    file.close();
  });

  it.skipIf(process.platform !== 'linux')('frees the old part of a task, and never empties the file', async () => {
    const path = join(folder, 'task.log');
    const size = 3 * KEPT_LOG_BYTES;
    writeFileSync(path, Buffer.alloc(4 * MIB, 'a'));
    truncateSync(path, size - 4);
    const file = openTaskLogFile(path);
    onTestFinished(() => file.close());
    appendFileSync(path, 'end\n');
    await expect.poll(() => statSync(path).blocks * 512, { timeout: 60_000 }).toBeLessThan(MIB);
    expect(statSync(path).size).toBe(size);
    const output = await readOutput(path);
    expect([output.length, String(output.subarray(0, 12)), String(output.subarray(-4))]).toEqual([
      KEPT_LOG_BYTES + 12,
      '(truncated)\n',
      'end\n',
    ]);
    // A reader who is far behind skips the freed part.
    expect(readAfter(path, { part: 0, endByte: 5 }, 10)).toMatchObject({
      part: 0,
      endByte: size - KEPT_LOG_BYTES + 10,
    });
  });
});
