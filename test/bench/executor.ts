/** Python's Executor on a warm emulated node with the times of AWS, beside ProcessPoolExecutor and Dask, each with two processes. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PIECES } from '@synkti/core/tasks/queue/data/local-data';
import { startLab } from '../integ/python/lab.ts';

const PARTS = ['map', 'serial', 'shared', 'chunks', 'many'];
const asked = PARTS.filter((name) => process.argv.includes(`--${name}`));
const folder = mkdtempSync(join(tmpdir(), 'synkti-bench-'));
const cwd = join(folder, 'project');
mkdirSync(cwd);
execFileSync('python3', ['-m', 'venv', join(folder, 'venv')]);
execFileSync(join(folder, 'venv/bin/pip'), [
  'install',
  '--quiet',
  '--no-compile',
  'dask',
  'distributed',
  'numpy',
  'tqdm',
]);
let uploaded = 0;
const { cloud, environment } = await startLab(folder, 'm7i.large', 1, (event) => {
  if (event.type === 'object' && event.change.type === 'put' && event.change.key.startsWith(PIECES))
    uploaded += event.change.size;
});
try {
  const env = { ...process.env, ...environment, PYTHONPATH: join(import.meta.dirname, '../../python') };
  for (const part of asked.length === 0 ? PARTS : asked) {
    uploaded = 0;
    const args = [join(import.meta.dirname, '_executor.py'), part];
    const [code] = await once(spawn(join(folder, 'venv/bin/python'), args, { cwd, env, stdio: 'inherit' }), 'exit');
    process.stdout.write(`  Uploaded: ${(uploaded / 1e6).toFixed(1)} MB\n`);
    if (code !== 0 || uploaded > 150e6) process.exitCode = 1;
  }
} finally {
  await cloud.stop();
  rmSync(folder, { recursive: true, force: true });
}
