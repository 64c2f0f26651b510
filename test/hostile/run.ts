/**
 * Tests Synkti with invalid and malicious inputs: `npm run hostile -- --hours 2`. To repeat a seed, use `--from 7
 * --seeds 1`. The inputs are processed in a separate process with little memory. An endless loop or a leak stops it,
 * and the seed is known.
 */
import { fork } from 'node:child_process';
import { parseArgs } from 'node:util';
import { forkRng, seededRng } from '@synkti/core/rng';
import { mutate } from './mutate.ts';

const USAGE = `Usage: npm run hostile -- [options]

  --seeds <number>  number of rounds over all targets (default: 100)
  --hours <number>  run rounds for this time instead
  --from <number>   seed of the first round (default: 1)
  --help            show this help
`;
/** Number of inputs for a fast target in one round. */
const CASES = 200;
const MEMORY_MIB = 256;
/** A round takes less than a second, so this time without output means a hang. */
const SILENCE_MS = 120_000;
const SHOWN_BYTES = 300;

process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED = 'true';
const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '100' },
    hours: { type: 'string' },
    from: { type: 'string', default: '1' },
    help: { type: 'boolean', default: false },
    // Only this program uses this option.
    inside: { type: 'boolean', default: false },
  },
});
const from = Number(values.from);
const seeds = values.hours === undefined ? Number(values.seeds) : Number.POSITIVE_INFINITY;
const lengthMs = Number(values.hours ?? Number.POSITIVE_INFINITY) * 3_600_000;

if (values.help) process.stdout.write(USAGE);
else if (!Number.isSafeInteger(from) || !(seeds >= 1) || !(lengthMs > 0)) {
  process.stderr.write(
    '--from and --seeds require whole numbers, --hours a number above 0. Use npm run hostile -- --help to list the options.\n',
  );
  process.exitCode = 2;
} else if (values.inside) await take();
else watch();

/** Runs the campaign in another process, and reports the seed at which it hung or exited. */
function watch(): void {
  const child = fork(import.meta.filename, [...process.argv.slice(2), '--inside'], {
    execArgv: ['--import', './test/typescript.mjs', `--max-old-space-size=${MEMORY_MIB}`],
  });
  let place = `seed ${from}`;
  let done = false;
  const silent = (): void => {
    process.stdout.write(`${place}: no result within ${SILENCE_MS / 1_000} s\n`);
    child.kill('SIGKILL');
  };
  let timer = setTimeout(silent, SILENCE_MS);
  child.on('message', (message) => {
    clearTimeout(timer);
    timer = setTimeout(silent, SILENCE_MS);
    if (message === 'done') done = true;
    else place = String(message);
  });
  child.on('exit', (code, signal) => {
    clearTimeout(timer);
    if (!done) process.stdout.write(`${place}: the process exited (${signal ?? code}); replay: ${replay(place)}\n`);
    process.exitCode = done && code === 0 ? 0 : 1;
  });
}

const replay = (place: string): string => `npm run hostile -- --from ${/\d+/.exec(place)?.[0]} --seeds 1`;

async function take(): Promise<void> {
  const tell = (message: string): void => void process.send?.(message);
  // Only this process needs the sources.
  const { openTargets } = await import('./targets.ts');
  const targets = await openTargets();
  // A target that rejects all inputs would test only its first check.
  for (const target of targets) {
    for (const sample of target.samples) {
      if (!(await target.take(sample))) throw new Error(`${target.name}: rejects a valid input: ${sample}`);
    }
  }
  const startedMs = performance.now();
  let [cases, failed, seed] = [0, 0, from];
  for (; seed < from + seeds && performance.now() - startedMs < lengthMs; seed++) {
    for (const target of targets) {
      tell(`seed ${seed}, ${target.name}`);
      const rng = forkRng(seededRng(seed), target.name);
      for (let i = 0; i < CASES * target.share; i++, cases++) {
        const input = mutate(rng, target.samples);
        try {
          await target.take(input);
        } catch (error) {
          failed++;
          const shown = JSON.stringify(input.subarray(0, SHOWN_BYTES).toString('latin1'));
          process.stdout.write(
            `seed ${seed}, ${target.name}: ${error instanceof Error ? error.stack : error}\n  input: ${shown}\n`,
          );
          break;
        }
      }
    }
  }
  for (const target of targets) await target.close?.();
  const seconds = ((performance.now() - startedMs) / 1_000).toFixed(1);
  process.stdout.write(`${cases} hostile inputs from seed ${from} to ${seed - 1}: ${failed} failures, ${seconds} s\n`);
  tell('done');
  process.disconnect?.();
  process.exitCode = failed === 0 ? 0 : 1;
}
