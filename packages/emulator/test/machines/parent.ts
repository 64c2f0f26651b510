/** A small run for the reaper's test, which kills it. Prints its run directory and process IDs, and then waits. */
import { writeFileSync } from 'node:fs';
import { Machines } from '../../src/machines/machines.ts';
import { createRunDir } from '../../src/machines/run-dir.ts';
import { eventually } from '../eventually.ts';

const runDir = await createRunDir();
// The node's process starts a child in a separate process group.
const script = `
  const child = require('node:child_process').spawn('sleep', ['600'], { detached: true, stdio: 'ignore' });
  require('node:fs').writeFileSync('child.pid', String(child.pid));
  setInterval(() => {}, 1000);
`;
const machines = new Machines({ runDir, command: [process.execPath, '-e', script] });
const file = `${runDir.path} keys`;
writeFileSync(file, '');
machines.watchFile(file);
machines.boot('i-1', {});
machines.boot('i-2', {});
const { readFile } = await import('node:fs/promises');
const childOf = (id: string): Promise<number> =>
  eventually('child', async () =>
    Number(await readFile(`${machines.directoryOf(id)}/child.pid`, 'utf8').catch(() => '')),
  );
const pids = [machines.get('i-1')?.mainPid, machines.get('i-2')?.mainPid, await childOf('i-1'), await childOf('i-2')];
process.stdout.write(`${JSON.stringify({ path: runDir.path, file, pids })}\n`);
setInterval(() => {}, 1000);
