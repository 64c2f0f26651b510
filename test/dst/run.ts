/** Plays random stories or story files, for example `npm run dst -- --seeds 1000 --from 1`. See README.md. */

import { readFileSync, writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import type { World } from './world/world.ts';
import '../strict.ts';
import { Coverage } from './coverage.ts';
import type { Outcome } from './story/generate-verdicts.ts';
import type { Story } from './story/play.ts';

const USAGE = `Usage: npm run dst -- [options] [story files]

  --seeds <number>  number of seeds (default: 200, and for files the seed of each story)
  --from <number>   first seed (default: 1)
  --weekends        play stories whose faults last for 48 hours (default: 14 seeds), and print their bills
  --zone-shares     play each seed that has a service with maxZoneSpotPercent, and nothing else
  --verdicts        play a release with or without server errors for each seed, and count the wrong verdicts
  --only <text>     play only the stories whose title contains this text
  --show            print each story and its timeline, also if it passes
  --trace           the same, with the logs of nodes and functions
  --brief           print one line for each failed seed, and do not shorten its story
  --coverage        list the branches of the decisions that fewer than five stories take
  --combinations    list the pairs of features, and of a feature and a fault, that none of the seeds has
  --rewrite         correct the values of the lines "expect FACT = VALUE" in the files
  --help            show this text
`;

function parseFlags(args: readonly string[]) {
  try {
    return parseArgs({
      args: [...args],
      allowPositionals: true,
      options: {
        seeds: { type: 'string' },
        from: { type: 'string' },
        only: { type: 'string', default: '' },
        weekends: { type: 'boolean', default: false },
        'zone-shares': { type: 'boolean', default: false },
        verdicts: { type: 'boolean', default: false },
        show: { type: 'boolean', default: false },
        trace: { type: 'boolean', default: false },
        brief: { type: 'boolean', default: false },
        coverage: { type: 'boolean', default: false },
        combinations: { type: 'boolean', default: false },
        rewrite: { type: 'boolean', default: false },
        help: { type: 'boolean', default: false },
      },
    });
  } catch (error) {
    return refuse(error instanceof Error ? (error.message.split('. ')[0] ?? '').replace(/\.$/, '') : String(error));
  }
}

function refuse(problem: string): never {
  process.stderr.write(`${problem}; npm run dst -- --help shows all of them.\n`);
  process.exit(2);
}

const say = (text: string): boolean => process.stdout.write(`${text}\n`);
const { values, positionals: files } = parseFlags(process.argv.slice(2));
if (values.help) {
  process.stdout.write(USAGE);
  process.exit(0);
}
const defaultCount = files.length > 0 ? 1 : values.weekends ? 14 : 200;
const [count, from] = [Number(values.seeds ?? defaultCount), Number(values.from ?? 1)];
if (!Number.isSafeInteger(count) || count < 1 || !Number.isSafeInteger(from)) {
  refuse('--seeds must be a positive integer, and --from an integer');
}

const coverage = values.coverage ? new Coverage() : null;
await coverage?.start(() => import('./story/play.ts'));
const { play, StoryFailure, storiesIn, storyText } = await import('./story/play.ts');
const { playSeed, storiesOf } = await import('./story/pairs.ts');
const { missingCombinations } = await import('./story/combinations.ts');
const { weekendStory } = await import('./story/generate-weekends.ts');
const { generate } = await import('./story/generate.ts');
const { zoneShareStories } = await import('./story/generate-zone-share.ts');
const { playRelease, tallyText } = await import('./story/generate-verdicts.ts');
const { shrink } = await import('./story/shrink.ts');
if (values.combinations) {
  say(missingCombinations(from, from + count - 1).join('\n') || 'The seeds have all pairs.');
  process.exit(0);
}

const totals = { passed: 0, failed: 0, steps: 0, minutes: 0 };
/** Only the first failure of each kind is shortened and printed in full. */
const kinds = new Map<string, number>();

function show(story: Story, { queue, timeline, nodes, checks }: World): void {
  if (values.weekends) {
    const cost = [...nodes.values()].reduce((sum, node) => sum + node.costUntil(queue.nowMs), 0);
    say(`${story.title}: at most ${checks.limits.peak} nodes at once, ${nodes.size} launches, $${cost.toFixed(2)}`);
  }
  totals.steps += queue.steps;
  totals.minutes += queue.nowMs / 60_000;
  if (values.show || values.trace) say(`${storyText(story)}\n\n${timeline.map((line) => `# ${line}\n`).join('')}`);
}

async function report(error: unknown, seed?: number): Promise<void> {
  if (!(error instanceof StoryFailure)) throw error;
  totals.failed++;
  const { story, kind } = error;
  const isKnown = files.length === 0 && kinds.has(kind);
  kinds.set(kind, (kinds.get(kind) ?? 0) + 1);
  const name = seed === undefined ? story.title : `${story.title}, seed ${seed}`;
  // The difference between two stories shows only if both are played.
  const staysWhole = values.trace || values.show || values.weekends || /^Expectation|with the added/.test(kind);
  if (values.brief || values.coverage || isKnown) say(`${name}: ${error.problem}`);
  else say(`${name}: ${(staysWhole ? error : await shrink(story, error)).message}\n`);
  if (values.trace && error.cause instanceof Error) say(`${error.cause.stack}`);
}

async function run(story: Story, options: Parameters<typeof play>[1]): Promise<void> {
  try {
    show(story, await play(story, { ...options, trace: values.trace }));
    totals.passed++;
  } catch (error) {
    await report(error, options?.seed);
  }
  await coverage?.count();
}

async function runSeed(seed: number): Promise<void> {
  try {
    const { worlds, excused } = await playSeed(seed, { trace: values.trace });
    for (const [index, story] of storiesOf(seed).entries()) show(story, worlds[index] as World);
    if (!values.brief) for (const text of excused) say(`seed ${seed} passes, although in its second story ${text}`);
    totals.passed++;
  } catch (error) {
    await report(error);
  }
  await coverage?.count();
}

const outcomes: Outcome[] = [];

async function runRelease(seed: number): Promise<void> {
  const { story, outcome, world, failure } = await playRelease(seed, { trace: values.trace });
  outcomes.push(outcome);
  if (outcome.startsWith('WRONG') && failure === undefined) say(`${story.title}: ${outcome}\n${storyText(story)}\n`);
  if (failure !== undefined) return report(failure);
  show(story, world);
  totals[outcome.startsWith('WRONG') ? 'failed' : 'passed']++;
}

/** Equal lines can occur in several stories of a file. */
function rewriteIn(file: string, { title }: Story, line: string, corrected: string): void {
  const text = readFileSync(file, 'utf8');
  const start = Math.max(0, text.indexOf(`story ${title}\n`));
  writeFileSync(file, text.slice(0, start) + text.slice(start).replace(line, () => corrected));
}

const cpuBefore = process.cpuUsage();
for (let seed = from; seed < from + count; seed++) {
  if (values['zone-shares']) for (const story of zoneShareStories(seed, generate(seed), 1)) await run(story, {});
  else if (values.verdicts) await runRelease(seed);
  else if (files.length === 0) await (values.weekends ? run(weekendStory(seed), {}) : runSeed(seed));
  for (const file of files) {
    for (const story of storiesIn(readFileSync(file, 'utf8')).filter(({ title }) => title.includes(values.only))) {
      await run(story, {
        ...((values.seeds ?? values.from) !== undefined && { seed }),
        ...(values.rewrite && { rewrite: (line, corrected) => rewriteIn(file, story, line, corrected) }),
      });
    }
  }
}
const { user, system } = process.cpuUsage(cpuBefore);
for (const line of coverage?.report() ?? []) say(line);
if (values.verdicts) say(tallyText(outcomes));
for (const [kind, times] of kinds) say(`${String(times).padStart(6)}  ${kind}`);
say(
  `${totals.passed} passed, ${totals.failed} failed; ${totals.steps} events in ${Math.round(totals.minutes)} virtual ` +
    `minutes, ${((user + system) / 1e6).toFixed(1)} s of CPU time`,
);
process.exit(totals.failed === 0 ? 0 : 1);
