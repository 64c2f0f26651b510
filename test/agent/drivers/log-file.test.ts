import { appendFileSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openLogFile, readOutput, rotate } from '../../../agent/drivers/log-file.js';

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
});
