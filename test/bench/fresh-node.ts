/**
 * The time from the claim of a task to the first line of a PyTorch program on a fresh emulated node, beside uv and Python
 * alone. Both download everything. A second task follows on the same node at once. Limit: 1.25 times as long as uv alone.
 *
 *     npm run bench -- fresh-node --rounds 3 --release 0.8.0 --packages torch,transformers,pandas
 *
 * It needs uv on the PATH, and several GB of downloads for each measurement. The candidates take turns in each round.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { processIds, readProcFile } from '@synkti/agent/drivers/process-group';
import { releaseOf } from '@synkti/testing/releases';
import { buildRelease } from '../released/build.ts';
import { atMost } from './_limits.ts';

interface Figures {
  readonly seconds: number;
  /** The CPU time meanwhile, which includes that of the emulator. */
  readonly cpuSeconds: number;
  readonly laterSeconds?: number;
}

const LIMIT = 1.25;
const TICKS_PER_SECOND = 100;
const FIRST_LINE = /^first line/;
const { values } = parseArgs({
  strict: false,
  options: {
    rounds: { type: 'string', default: '1' },
    release: { type: 'string' },
    packages: { type: 'string', default: 'torch,transformers,pandas' },
  },
});
const packages = String(values.packages).split(',');

/** Returns the CPU time of all descendants of this process, including those that have ended. It is 0 without /proc. */
function busySeconds(): number {
  const processes = (processIds() ?? []).map((pid) => {
    // These are the fields of proc_pid_stat(5) from the third on.
    const fields = readProcFile(pid, 'stat')
      .replace(/^.*\) /s, '')
      .split(' ')
      .map(Number);
    return { pid, parent: fields[1], ticks: fields.slice(11, 15).reduce((sum, ticks) => sum + ticks, 0) };
  });
  const tree = processes.filter(({ pid }) => pid === process.pid);
  for (const { pid } of tree) tree.push(...processes.filter(({ parent }) => parent === pid));
  return tree.reduce((sum, { ticks }) => sum + ticks, 0) / TICKS_PER_SECOND;
}

/** Runs a command to its end, and measures from the first line that matches `from` to the program's first line. */
async function measure([program = '', ...args]: readonly string[], cwd: string, from: RegExp): Promise<Figures> {
  const child = spawn('sh', ['-c', '"$@" 2>&1', 'sh', program, ...args], { cwd, stdio: ['ignore', 'pipe', 'inherit'] });
  const lines: { readonly text: string; readonly atMs: number; readonly busy: number }[] = [];
  for await (const text of createInterface(child.stdout))
    lines.push({ text, atMs: performance.now(), busy: from.test(text) || FIRST_LINE.test(text) ? busySeconds() : 0 });
  const [start, end] = [from, FIRST_LINE].map((pattern) => lines.find(({ text }) => pattern.test(text)));
  if (!start || !end) throw new Error(`The program did not run:\n${lines.map(({ text }) => text).join('\n')}`);
  const steps = lines.filter(({ text }) => /^(Resolved|Prepared|Installed|Bytecode)/.test(text));
  for (const { text, atMs } of steps)
    process.stdout.write(`    ${((atMs - start.atMs) / 1_000).toFixed(1)} s: ${text}\n`);
  return { seconds: (end.atMs - start.atMs) / 1_000, cpuSeconds: end.busy - start.busy };
}

function alone(project: string): Promise<Figures> {
  const script =
    'echo start; uv -q venv ../v && uv pip install -p ../v -r requirements.txt && ../v/bin/python first.py';
  return measure(['env', `UV_CACHE_DIR=${join(project, '../cache')}`, 'sh', '-c', script], project, /^start/);
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return port;
}

async function onNode(root: string, project: string): Promise<Figures> {
  const [program, port] = [join(root, 'dist/synkti.mjs'), await freePort()];
  const flags = `--tasks 1 --task-length 1s --nodes 1 --keep --ui --endpoint-port ${port}`.split(' ');
  const rehearsal = spawn(process.execPath, [program, 'rehearse', ...flags], { cwd: project, stdio: 'ignore' });
  const ended = once(rehearsal, 'exit');
  const cluster = ['--cluster', 'rehearsal', '--endpoint', `http://127.0.0.1:${port}`];
  try {
    while (!spawnSync(process.execPath, [program, 'tasks', ...cluster, '--json']).stdout.includes('"done"')) {
      if (rehearsal.exitCode !== null) throw new Error(`The rehearsal has exited with ${rehearsal.exitCode}.`);
      await sleep(1_000);
    }
    const run = (...args: string[]) => [process.execPath, program, 'run', ...cluster, 'first.py', ...args];
    const first = await measure(run(), project, / runs on i-/);
    return { ...first, laterSeconds: (await measure(run('later'), project, / runs on i-/)).seconds };
  } finally {
    rehearsal.kill();
    await ended;
  }
}

async function inNewProject(candidate: (project: string) => Promise<Figures>): Promise<Figures> {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-bench-'));
  const project = join(folder, 'project');
  mkdirSync(project);
  writeFileSync(join(project, 'requirements.txt'), packages.join('\n'));
  writeFileSync(join(project, 'first.py'), `import ${packages.join(', ')}\nprint('first line', flush=True)\n`);
  return candidate(project).finally(() => rmSync(folder, { recursive: true, force: true }));
}

if (spawnSync('uv', ['--version']).status !== 0) {
  process.stdout.write('Skipped, because uv is not on the PATH.\n');
} else {
  process.env.AWS_EC2_METADATA_DISABLED = 'true';
  const released = values.release === undefined ? null : buildRelease(releaseOf(String(values.release)).version);
  const candidates: Record<string, (project: string) => Promise<Figures>> = {
    'uv alone': alone,
    'this checkout': (project) => onNode(join(import.meta.dirname, '../..'), project),
    ...(released !== null && { [String(values.release)]: (project: string) => onNode(released, project) }),
  };
  const results: Record<string, number[]> = {};
  for (let round = 1; round <= Number(values.rounds); round++) {
    for (const [name, candidate] of Object.entries(candidates)) {
      const { seconds, cpuSeconds, laterSeconds } = await inNewProject(candidate);
      const later = laterSeconds === undefined ? '' : `, the next task ${laterSeconds.toFixed(1)} s`;
      process.stdout.write(
        `Round ${round}, ${name}: ${seconds.toFixed(1)} s (CPU ${cpuSeconds.toFixed(1)} s)${later}\n`,
      );
      results[name] = [...(results[name] ?? []), seconds];
    }
  }
  const median = (list: readonly number[] = []): number => list.toSorted((a, b) => a - b)[list.length >> 1] ?? 0;
  for (const name of Object.keys(candidates).slice(1)) {
    const ratio = median(results[name]) / median(results['uv alone']);
    const verdict = name === 'this checkout' ? ` ${atMost(ratio, LIMIT)}` : '';
    process.stdout.write(`Median of ${name}: ${ratio.toFixed(2)} times as long as uv alone${verdict}\n`);
  }
}
