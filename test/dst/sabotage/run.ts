/** Fails unless the random seeds catch each sabotage of the catalog. Arguments select those whose name contains one of them. */
import { execFile } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { messageOf } from '@synkti/core/text/error-message';
import { failureOfSeed } from '../story/pairs.ts';
import { SABOTAGES } from './catalog.ts';
import type { Sabotage } from './sabotage.ts';

const SEEDS = 300;

/** Returns how the sabotage was caught. A module can be changed only as it loads, so each one needs a process. */
async function catchIn({ name, breaks }: Sabotage): Promise<string> {
  const args = [...process.execArgv, join(import.meta.dirname, 'play.ts'), name, String(SEEDS)];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  if (stdout === '') throw new Error(`${SEEDS} seeds pass, although it breaks docs/${breaks}.`);
  const { seed, problem } = JSON.parse(stdout) as { seed: number; problem: string };
  if ((await failureOfSeed(seed)) !== null) throw new Error(`Seed ${seed} also fails without the sabotage.`);
  return `seed ${seed}, ${problem}`;
}

const texts = process.argv.slice(2);
const selected = SABOTAGES.filter(({ name }) => texts.length === 0 || texts.some((text) => name.includes(text)));
if (selected.length === 0) {
  process.stderr.write('No sabotage has such a name. test/dst/sabotage/catalog.ts lists them.\n');
  process.exit(2);
}
const waiting = [...selected];
let caught = 0;

async function work(): Promise<void> {
  for (let sabotage = waiting.shift(); sabotage !== undefined; sabotage = waiting.shift()) {
    try {
      process.stdout.write(`caught  ${sabotage.name}: ${await catchIn(sabotage)}\n`);
      caught++;
    } catch (error) {
      process.stdout.write(`MISSED  ${sabotage.name}: ${messageOf(error)}\n`);
    }
  }
}

await Promise.all(Array.from({ length: availableParallelism() }, work));
process.stdout.write(`${caught} of ${selected.length} sabotages were caught.\n`);
process.exit(caught === selected.length ? 0 : 1);
