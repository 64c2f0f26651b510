/**
 * Runs 200 tasks of real processes over a recorded trace. Checks that each result is correct and complete, and measures repeated
 * work. Arguments: trace files of one Region. Tasks write a checkpoint after each 5% of their length.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { atLeast } from './_limits.ts';

const traces = process.argv.slice(2);
if (traces.length === 0) {
  // The project contains no recorded traces, so `npm run bench` skips this benchmark.
  process.stdout.write('skipped: it needs recorded traces: tasks-trace.ts <file>...\n');
  process.exit(0);
}
const synkti = join(import.meta.dirname, '../../dist/synkti.mjs');
const folder = mkdtempSync(join(tmpdir(), 'synkti-bench-'));
const file = join(folder, 'report.json');
try {
  const { status } = spawnSync(
    process.execPath,
    [
      ...[synkti, 'rehearse', '--json', file, '--seed', '2', '--nodes', '8', '--for', '6h', '--speed', '180'],
      ...['--tasks', '200', '--task-length', '20s', '--checkpoint-every', '1s'],
      ...traces.flatMap((trace) => ['--trace', trace]),
    ],
    { stdio: ['ignore', 'inherit', 'inherit'] },
  );
  const { run, incidents } = JSON.parse(readFileSync(file, 'utf8')) as {
    readonly run: { readonly wallMs: number };
    readonly incidents: readonly unknown[];
  };
  process.stdout.write(
    `${incidents.length} interruptions ${atLeast(incidents.length, 20)}, ${(run.wallMs / 1000).toFixed(0)} s, exit code ${status}\n`,
  );
  if (status !== 0) process.exitCode = status ?? 1;
} finally {
  rmSync(folder, { recursive: true, force: true });
}
