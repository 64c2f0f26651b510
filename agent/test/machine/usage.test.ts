import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, it, vi } from 'vitest';
import { startUsageReports } from '../../machine/usage.ts';
import { eventually } from '../wait.ts';

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'synkti-usage-'));
  vi.stubEnv('PATH', `${folder}:${process.env.PATH}`);
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
});
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true });
});

it('measures the GPUs again after `nvidia-smi` has exited', async () => {
  const script = `#!/bin/sh
mkdir ${folder}/first 2>/dev/null && exit 1
echo '0, 40, 512, NVIDIA L4'; echo '1, 60, 512, NVIDIA L4'; exec sleep 60`;
  writeFileSync(join(folder, 'nvidia-smi'), script, { mode: 0o755 });
  let percent: number | null = null;
  const end = new AbortController();
  startUsageReports({
    metrics: () => ['gpu'],
    openTasks: () => null,
    report: (event) => {
      if (event.type === 'usage') percent = event.gpuPercent;
    },
    shutdown: end.signal,
  });
  await eventually(
    () => {
      vi.advanceTimersByTime(2_000);
      return percent;
    },
    (value) => value === 50,
  );
  end.abort();
});
