/** `synkti run --local` of an empty script, from the start of the command to its end. Limit: 3 s with a warm node. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const PROGRAM = join(import.meta.dirname, '../../dist/synkti.mjs');
const LIMIT_S = 3;
const RUNS = 11;

const home = mkdtempSync(join(tmpdir(), 'synkti-bench-'));
const cwd = join(home, 'project');
mkdirSync(cwd);
writeFileSync(join(cwd, 'empty.py'), '');

function secondsOf(...args: readonly string[]): number {
  const startedMs = performance.now();
  const { status, stderr } = spawnSync(process.execPath, [PROGRAM, ...args], {
    cwd,
    env: { ...process.env, HOME: home },
  });
  if (status !== 0) throw new Error(`synkti ${args.join(' ')} exited with ${status}:\n${stderr}`);
  return (performance.now() - startedMs) / 1_000;
}

try {
  const [cold = 0, ...warm] = Array.from({ length: 1 + RUNS }, () => secondsOf('run', '--local', 'empty.py'));
  const median = warm.sort((a, b) => a - b)[RUNS >> 1] ?? 0;
  process.stdout.write(
    `With the start of the cluster: ${cold.toFixed(1)} s\nWarm, ${RUNS} runs: median ${median.toFixed(2)} s, longest ${Math.max(...warm).toFixed(2)} s (limit ${LIMIT_S} s)\n`,
  );
  if (median > LIMIT_S) process.exitCode = 1;
} finally {
  secondsOf('down', '--local', '--yes');
  rmSync(home, { recursive: true, force: true });
}
