/**
 * Runs each benchmark in its own process: `npm run bench`, or `npm run bench -- gossip rehearsal` for some of them. It passes
 * all arguments after the first option on, for example `npm run bench -- fallback-race --rehearsals 20`. Numbers depend on
 * the machine, so compare ratios.
 */
import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { cpus } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const folder = dirname(fileURLToPath(import.meta.url));
const all = readdirSync(folder)
  .filter((file) => file.endsWith('.ts') && file !== 'run.ts' && !file.startsWith('_'))
  .map((file) => file.slice(0, -'.ts'.length))
  .sort();
const given = process.argv.slice(2);
const optionsAt = given.findIndex((word) => word.startsWith('--'));
const asked = optionsAt < 0 ? given : given.slice(0, optionsAt);
const options = optionsAt < 0 ? [] : given.slice(optionsAt);
const unknown = asked.filter((name) => !all.some((bench) => bench.startsWith(name)));
if (unknown.length > 0) {
  process.stderr.write(`There is no benchmark ${unknown.join(', ')}; there are: ${all.join(', ')}.\n`);
  process.exit(2);
}

/** The simulation is faster with the flags of `npm run dst`. */
const SIMULATION = ['--max-semi-space-size=64', '--import', new URL('../typescript.mjs', import.meta.url).href];
const FLAGS: Readonly<Record<string, readonly string[]>> = {
  'scarce-gpus': SIMULATION,
  'task-sizes': SIMULATION,
  'task-starts': SIMULATION,
};

process.stdout.write(`Node ${process.version}, ${cpus().length} x ${cpus()[0]?.model ?? 'unknown'}\n`);
let exitCode = 0;
for (const name of all.filter((bench) => asked.length === 0 || asked.some((a) => bench.startsWith(a)))) {
  process.stdout.write(`\n## ${name}\n`);
  const args = [...(FLAGS[name] ?? []), join(folder, `${name}.ts`), ...options];
  const { status } = spawnSync(process.execPath, args, { stdio: 'inherit' });
  exitCode = Math.max(exitCode, status ?? 1);
}
process.exit(exitCode);
