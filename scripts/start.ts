/**
 * `npm start`: a rehearsal with jobs and a web service, told briefly. With arguments, such as `--verbose` or `--ui`, it
 * passes them to `synkti rehearse` and shows that command's own output. So it does if the rehearsal fails.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { type StartReport, startSummary } from './start-summary.ts';

const REHEARSAL = [
  ...['dist/synkti.mjs', 'rehearse', '--nodes', '4', '--notice', '12s', '--interrupt', '0,1@6s'],
  ...['--workload', 'node dist/service.mjs', '--tasks', '4', '--tasks-per-node', '1', '--task-length', '25s'],
];
const OPENING = `Synkti runs 4 jobs and a web service on 4 Spot nodes, and EC2 takes 2 of them.
The agents and Lambda functions are the real ones. AWS is an emulator on this
machine, where a notice lasts 12 s instead of 120 s. This takes about a minute.
`;
/** The events of the rehearsal that tell the story. */
const SHOWN = /^\[.*\] (?:all \d+ nodes|\d+ tasks submitted|>> |slot \d+: replacement|slot \d+ \(.*\) drained)/;

// The terminal sends Ctrl-C to the rehearsal too, which cleans up and exits.
process.on('SIGINT', () => {});
const more = process.argv.slice(2);
process.exitCode = more.length > 0 ? await rehearseWith(more) : await rehearseBriefly();

async function rehearseWith(flags: readonly string[]): Promise<number> {
  const [code] = await once(spawn(process.execPath, [...REHEARSAL, ...flags], { stdio: 'inherit' }), 'close');
  return code ?? 1;
}

async function rehearseBriefly(): Promise<number> {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-start-'));
  const file = join(folder, 'report.json');
  try {
    process.stdout.write(`${OPENING}\n`);
    const child = spawn(process.execPath, [...REHEARSAL, '--json', file], { stdio: ['ignore', 'pipe', 'inherit'] });
    const closed = once(child, 'close');
    let output = '';
    for await (const line of createInterface({ input: child.stdout })) {
      output += `${line}\n`;
      if (SHOWN.test(line)) process.stdout.write(`${line.replace(/ \(i-\w+\)|[;,] (?!\d+$|\d+ and).*/g, '')}\n`);
    }
    const [code] = await closed;
    process.stdout.write(
      code === 0 ? startSummary(JSON.parse(readFileSync(file, 'utf8')) as StartReport) : `\n${output}`,
    );
    return code ?? 1;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
