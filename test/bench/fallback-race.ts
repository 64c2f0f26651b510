/**
 * Agents and fallback functions act at the same time. First, this benchmark runs 500 seeded fault schedules under virtual time.
 * A schedule fails if two nodes hold a slot beyond the surplus window, or if a slot is empty at the end. Then, with
 * `--rehearsals 20`, it runs real rehearsals of a minute each. `--runs` changes the number of schedules.
 */
import { parseArgs } from 'node:util';
import { generateLosses } from '../dst/story/generate-narrow.ts';
import { play, StoryFailure } from '../dst/story/play.ts';
import { raceRehearsals } from './_race-rehearsals.ts';

const { values } = parseArgs({
  options: { runs: { type: 'string', default: '500' }, rehearsals: { type: 'string', default: '0' } },
});
const say = (line: string): boolean => process.stdout.write(`${line}\n`);

function count(name: 'runs' | 'rehearsals'): number {
  const value = Number(values[name]);
  if (Number.isSafeInteger(value) && value >= 0) return value;
  process.stderr.write(`--${name} must be a whole number, not ${values[name]}.\n`);
  process.exit(2);
}

const RACE = 'aws functions=all reconcile=30s event-delay=20s lost-events=0.1 doubled-events=0.2 timers=exact';

/** @returns the number of runs that failed */
async function schedules(runs: number): Promise<number> {
  const startedMs = performance.now();
  const results = new Map<string, number>();
  let failed = 0;
  let launched = 0;
  for (let seed = 1; seed <= runs; seed++) {
    const { title, lines } = generateLosses(seed);
    try {
      const { nodes, functions } = await play({ title, lines: [...lines, RACE] });
      launched += nodes.size;
      for (const [why, times] of functions.decisions) results.set(why, (results.get(why) ?? 0) + times);
    } catch (error) {
      if (!(error instanceof StoryFailure)) throw error;
      failed++;
      say(`seed ${seed}: ${error.problem}`);
    }
  }
  const seconds = (performance.now() - startedMs) / 1000;
  say(`${runs} runs, ${failed} failed; ${launched} nodes launched; ${seconds.toFixed(0)} s`);
  for (const [why, times] of [...results].sort()) say(`  ${why.padEnd(28)}${times}`);
  return failed;
}

const [runs, rehearsals] = [count('runs'), count('rehearsals')];
let ok = runs === 0 || (await schedules(runs)) === 0;
if (rehearsals > 0) {
  const { played, duplicates, emptySlots, failedChecks, failed } = raceRehearsals(rehearsals, say);
  say(
    `${played} of ${rehearsals} rehearsals completed: ${duplicates} duplicates beyond the surplus window (limit 0), ` +
      `${emptySlots} empty slots at the end (limit 0), ${failedChecks} failed checks`,
  );
  ok &&= failed === 0 && duplicates === 0 && emptySlots === 0;
}
process.exit(ok ? 0 : 1);
