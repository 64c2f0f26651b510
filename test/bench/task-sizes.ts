/**
 * Plays recorded workloads on the tutorial's cluster in the simulation, and makes the table "Sizes of nodes" in
 * docs/figures.md. The results do not depend on the machine.
 */
import { readFileSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { messageOf } from '@synkti/core/text/error-message';
import { BASELINE, baselinePlayer, hasBaseline } from './workloads/baseline.ts';
import { boundOf } from './workloads/bill.ts';
import { bestFixedSize } from './workloads/fixed-size.ts';
import { type Comparison, missesOf, SMALL_BOUND } from './workloads/goal.ts';
import { checkWords, type Player, playWorkload, type Result, type Variant } from './workloads/play.ts';
import { dollars, type Summary, summarize, tableOf } from './workloads/report.ts';
import { BadInput, generatedTrace, parseTrace, type TraceTask } from './workloads/trace.ts';

const USAGE = `Usage: npm run bench -- task-sizes [options]

  --trace <files>   recorded workloads (default: a small generated one)
  --seeds <number>  number of seeds (default: 5)
  --from <number>   first seed (default: 1)
  --alone           compare neither with ${BASELINE.version} nor with fixed sizes
  --cache <folder>  keep the results of ${BASELINE.version} here, and use them again;
                    delete it after a change of the simulation
  --cluster <words> change the simulation, for example "idle=1m timers=exact"
  --show            print the timeline of each play of this code
  --help            show this text

Exits with 1 if the goal is missed or a play fails, and with 2 for bad input.`;

const WIDTH = 80;
const wrap = (text: string): string => text.replace(new RegExp(`(?=.{${WIDTH + 1}})(.{1,${WIDTH}}) `, 'g'), '$1\n');
const say = (text: string): boolean => process.stdout.write(`${text}\n`);
/** npm starts its scripts in the project's folder. */
const pathOf = (name: string): string => resolve(process.env.INIT_CWD ?? '', name);

function parseFlags() {
  try {
    return parseArgs({
      allowPositionals: true,
      options: {
        trace: { type: 'string', multiple: true, default: [] },
        seeds: { type: 'string', default: '5' },
        from: { type: 'string', default: '1' },
        alone: { type: 'boolean', default: false },
        cache: { type: 'string' },
        cluster: { type: 'string', default: '' },
        show: { type: 'boolean', default: false },
        help: { type: 'boolean', default: false },
      },
    });
  } catch (error) {
    throw new BadInput(`${messageOf(error).split(/\.\s/)[0]}. --help shows the options.`);
  }
}

function readTrace(file: string): string {
  try {
    return readFileSync(pathOf(file), 'utf8');
  } catch (error) {
    throw new BadInput(`Cannot read ${file}: ${messageOf(error).split(',')[0]}.`);
  }
}

interface Plan {
  readonly seeds: readonly [number, ...number[]];
  readonly words: string;
  readonly shows: boolean;
  /** Null if there are no comparisons. */
  readonly playBaseline: Player | null;
}

/** Prints the results for one workload, and returns whether they meet the goal. */
async function measure(tasks: readonly TraceTask[], { seeds, words, shows, playBaseline }: Plan): Promise<boolean> {
  const playOne = (name: string, player: Player, variant: Variant): ReturnType<Player> =>
    player(tasks, { words, ...variant }).catch((error: unknown) => {
      throw new Error(`The play of ${name} with seed ${variant.seed} failed. ${messageOf(error)}`);
    });
  const columns = new Map<string, Summary>();
  const playAll = async (
    name: string,
    player: Player,
    variant: Partial<Variant>,
    known: readonly Result[] = [],
  ): Promise<Summary> => {
    const results = [...known];
    // Without a limit, each play has a result.
    for (const seed of seeds.slice(results.length)) {
      results.push((await playOne(name, player, { ...variant, seed })) as Result);
    }
    const summary = summarize(results);
    columns.set(name, summary);
    return summary;
  };
  const bound = boundOf(tasks);
  let comparison: Comparison = { bound, current: await playAll('this code', playWorkload, shows ? { show: say } : {}) };
  if (playBaseline !== null) {
    const baseline = await playAll(BASELINE.version, playBaseline, {});
    // One unlucky interruption can hide the best size, so all seeds choose it if the goal depends on it.
    const choosing = bound > SMALL_BOUND ? seeds : [seeds[0]];
    const { type, results } = await bestFixedSize(tasks, choosing, (type, seed, limit) =>
      playOne(`only ${type}`, playWorkload, { seed, types: [type], limit }),
    );
    comparison = {
      ...comparison,
      baseline,
      fixed: await playAll(`only ${type}`, playWorkload, { types: [type] }, results),
    };
  }
  say(tableOf(bound, columns).join('\n'));
  if (bound <= SMALL_BOUND) say(`The bill has no goal, because the bound is at most $${SMALL_BOUND.toFixed(2)}.`);
  const misses = missesOf(comparison);
  for (const miss of misses) say(`MISSED: ${miss}`);
  return misses.length === 0;
}

async function main(): Promise<number> {
  const { values, positionals } = parseFlags();
  if (values.help) {
    say(USAGE);
    return 0;
  }
  const [count, from] = [Number(values.seeds), Number(values.from)];
  if (!Number.isSafeInteger(count) || count < 1 || !Number.isSafeInteger(from)) {
    throw new BadInput('--seeds must be a positive integer, and --from an integer.');
  }
  checkWords(values.cluster);
  if (!values.alone && !hasBaseline()) {
    throw new BadInput(`The history of Git lacks release ${BASELINE.version}. Fetch it, or use --alone.`);
  }
  // A bad file is reported before the first play.
  const traces = [...values.trace, ...positionals].map(
    (file) => [basename(file), parseTrace(readTrace(file), file)] as const,
  );
  if (traces.length === 0) traces.push(['generated', parseTrace(generatedTrace(), 'generated')]);
  const plan: Plan = {
    seeds: [from, ...Array.from({ length: count - 1 }, (_, i) => from + i + 1)],
    words: values.cluster,
    shows: values.show,
    playBaseline: values.alone ? null : baselinePlayer(values.cache && pathOf(values.cache)),
  };
  const missed: string[] = [];
  for (const [name, tasks] of traces) {
    say(
      wrap(`\n${name}: ${tasks.length} tasks, bound ${dollars(boundOf(tasks))}, seeds ${from} to ${from + count - 1}`),
    );
    if (!(await measure(tasks, plan))) missed.push(name);
  }
  const met = values.alone ? 'Without the comparisons, no part of the goal is missed.' : 'The goal is met.';
  say(wrap(`\n${missed.length === 0 ? met : `The goal is missed for ${missed.join(', ')}.`}`));
  return missed.length === 0 ? 0 : 1;
}

process.exitCode = await main().catch((error: unknown) => {
  process.stderr.write(`${wrap(messageOf(error))}\n`);
  return error instanceof BadInput ? 2 : 1;
});
