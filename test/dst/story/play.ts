/** Reads and plays stories. ../README.md explains their lines. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { seededRng } from '@synkti/core/rng';
import type { Spec } from '@synkti/core/spec/spec';
import { messageOf } from '@synkti/core/text/error-message';
import { SECOND_MS } from '@synkti/core/units';
import { Violation } from '../checks/violation.ts';
import type { NodeRights } from '../permissions.ts';
import { MOMENTS } from '../world/moments.ts';
import type { Node } from '../world/node.ts';
import { readSetup, TWO_TYPES, typesIn } from '../world/setup.ts';
import { World, type WorldOptions } from '../world/world.ts';
import type { Call } from './command.ts';
import { FACTS } from './facts.ts';
import { DEFECTS, LOSSES } from './faults.ts';
import { OPERATOR } from './operator.ts';
import { timeIn, timeText, Words } from './words.ts';

export interface Story {
  readonly title: string;
  /** Without the title, comments, and empty lines. */
  readonly lines: readonly string[];
}

/** Starts a line that comes first in each story of its file. */
const EVERY = 'every ';

export function storiesIn(text: string): Story[] {
  const lines = text.split('\n').map((line) => line.trim());
  const stories: { title: string; lines: string[] }[] = [];
  const shared = lines.filter((line) => line.startsWith(EVERY)).map((line) => line.slice(EVERY.length));
  for (const line of lines.filter((one) => one !== '' && !one.startsWith('#') && !one.startsWith(EVERY))) {
    if (line.startsWith('story ') || stories.length === 0) stories.push({ title: 'untitled', lines: [...shared] });
    const story = stories.at(-1) as (typeof stories)[number];
    if (line.startsWith('story ')) story.title = line.slice('story '.length);
    else story.lines.push(line);
  }
  return stories;
}

export const storyText = ({ title, lines }: Story): string => [`story ${title}`, ...lines].join('\n');

export const isSetupLine = (line: string): boolean => /^(cluster|aws)\b/.test(line);

/** Starts a part of a story when the cluster has come to rest. The words after it are a comment. */
export const NEXT = 'next';

/** The lines of each part, without those of the setup. */
function partsOf({ lines }: Story): string[][] {
  const parts: string[][] = [[]];
  for (const line of lines.filter((one) => !isSetupLine(one))) {
    if (line.startsWith(NEXT)) parts.push([]);
    else parts.at(-1)?.push(line);
  }
  return parts;
}

export class StoryFailure extends Error {
  override readonly name = 'StoryFailure';
  /** Failures of one kind have the same text here. */
  readonly kind: string;
  readonly problem: string;
  readonly story: Story;

  constructor(story: Story, world: World, cause: unknown) {
    const problem = `At ${timeText(world.queue.nowMs)}: ${messageOf(cause)}`;
    const timeline = world.timeline.map((line) => `# ${line}`).join('\n');
    super(`${problem}\n\n${storyText(story)}\n\n${timeline}`, { cause });
    this.problem = problem;
    this.story = story;
    this.kind = cause instanceof Violation ? cause.kind : messageOf(cause);
  }
}

export interface PlayOptions extends WorldOptions {
  readonly seed?: number;
  /** Runs before the first line. */
  readonly prepare?: (world: World) => void;
  /** Receives the lines `expect FACT = VALUE` that do not hold, and their true form. The story then continues. */
  readonly rewrite?: (line: string, corrected: string) => void;
}

const COMMANDS = { ...LOSSES, ...DEFECTS, ...OPERATOR };

let rights: Promise<NodeRights> | undefined;
/** The construct compiles with other options, so this import has no types. */
const synthesizeRights = async (): Promise<NodeRights> =>
  (await import(pathToFileURL(join(import.meta.dirname, '../../lib/launches.ts')).href)).nodeRights(TWO_TYPES, {
    team: 'search',
  });

const wordsOf = (line: string): string[] => line.split(/\s+/).slice(1);

function worldOf(story: Story, options: PlayOptions): World {
  const seed = options.seed === undefined ? [] : [`seed=${options.seed}`];
  const setup = readSetup(new Words([...story.lines.filter(isSetupLine).flatMap(wordsOf), ...seed]));
  const laterTypes = story.lines.flatMap((line) => typesIn(new Words(wordsOf(line))) ?? []);
  return new World(setup, [...new Set([...setup.types, ...laterTypes])], options);
}

/** The specs that a story deploys. This carries out only the commands that change the spec, and lets no time pass. */
export function specsOf(story: Story): Spec[] {
  const world = worldOf(story, {});
  const first = world.spec;
  const later = story.lines.map(wordsOf).flatMap(([name = '', ...rest]) => {
    if (!['deploy', 'scale', 'pause', 'update'].includes(name)) return [];
    OPERATOR[name]?.({ world, words: new Words(rest), rng: world.rng });
    return world.spec;
  });
  return [first, ...later];
}

/** Returns the world at the end of the story. @throws StoryFailure */
export async function play(source: Story | string, options: PlayOptions = {}): Promise<World> {
  const story = typeof source === 'string' ? (storiesIn(source)[0] as Story) : source;
  const world = worldOf(story, options);
  if (world.setup.checksPermissions) {
    rights ??= synthesizeRights();
    world.cloud.rights = await rights;
  }
  options.prepare?.(world);
  const player = new Player(world, options);
  try {
    for (const part of partsOf(story)) {
      const startMs = world.queue.nowMs;
      const steps = part.flatMap((line) => timesOf(line).map((ms) => ({ atMs: startMs + ms, line })));
      world.dropWaiters();
      for (const { atMs, line } of steps.filter((step) => step.atMs !== END).sort((a, b) => a.atMs - b.atMs)) {
        await world.checks.runUntil(atMs);
        if (wordsOf(line)[0] === 'stop') return world;
        await player.play(line, wordsOf(line));
      }
      await world.checks.settle();
      for (const { line } of steps.filter((step) => step.atMs === END)) await player.play(line, wordsOf(line));
    }
  } catch (error) {
    world.summarize();
    throw new StoryFailure(story, world, error);
  }
  return world;
}

const END = Number.POSITIVE_INFINITY;

/** A line starts with `4m`, `end`, `4m..9m` for each second, or `4m..9m/30s`. */
function timesOf(line: string): number[] {
  const [from = '', to = from, step] = (line.split(/\s/)[0] ?? '').split(/\.\.|\//);
  if (from === 'end') return [END];
  const stepMs = step === undefined ? SECOND_MS : timeIn(step);
  return Array.from(
    { length: 1 + Math.floor((timeIn(to) - timeIn(from)) / stepMs) },
    (_, i) => timeIn(from) + i * stepMs,
  );
}

const COMPARISONS: Readonly<Record<string, (actual: number, expected: number) => boolean>> = {
  '=': (actual, expected) => actual === expected,
  '<': (actual, expected) => actual < expected,
  '<=': (actual, expected) => actual <= expected,
  '>': (actual, expected) => actual > expected,
  '>=': (actual, expected) => actual >= expected,
};

class Player {
  readonly #world: World;
  readonly #options: PlayOptions;

  constructor(world: World, options: PlayOptions) {
    this.#world = world;
    this.#options = options;
  }

  async play(line: string, [name = '', ...rest]: readonly string[]): Promise<void> {
    if (name === 'expect') await this.#expect(line, rest);
    else this.#act(line, [name, ...rest]);
  }

  #act(line: string, [name = '', ...rest]: readonly string[], node?: Node): void {
    const world = this.#world;
    if (name === 'when') {
      const [word, delay = '', ...command] = rest;
      const moment = MOMENTS.find((one) => one === word);
      if (moment === undefined) throw new Error(`A line can wait for ${MOMENTS.join(', ')}, but not for "${word}".`);
      const delayMs = timeIn(delay.replace('+', ''));
      world.when(moment, (it) => {
        world.calmFromMs = Math.max(world.calmFromMs, world.queue.nowMs + delayMs);
        world.queue.after(delayMs, () => this.#act(line, command, it));
      });
    } else if (name !== 'wait') this.#command(line, [name, ...rest], node);
  }

  #command(line: string, [name = '', ...rest]: readonly string[], it?: Node): void {
    const world = this.#world;
    const command = COMMANDS[name];
    if (command === undefined) throw new Error(`Unknown command "${name}". Known: ${Object.keys(COMMANDS).join(' ')}.`);
    const words = new Words(rest);
    world.summarize();
    world.note(`>> ${name} ${rest.join(' ')}`);
    world.calmFromMs = Math.max(world.calmFromMs, world.queue.nowMs);
    world.checks.commands++;
    world.stir();
    // The size of a node for tasks depends on earlier shortages, but a service only has to launch again.
    const isBriefShortage = name === 'shortage' && words.has('for') && world.setup.scale !== 'tasks';
    if (name in DEFECTS && !isBriefShortage) world.checks.hasOnlyLosses = false;
    const call: Call = { world, words, it, rng: seededRng(`${world.setup.seed} ${line} ${world.queue.nowMs}`) };
    command(call);
    world.checks.onChange(call.hit);
    words.rejectUnread();
  }

  async #expect(line: string, [name = '', ...rest]: readonly string[]): Promise<void> {
    const at = rest.findIndex((word) => word in COMPARISONS || word === '~' || word === '!~');
    const fact = FACTS[name];
    if (fact === undefined) throw new Error(`Unknown fact "${name}". Known: ${Object.keys(FACTS).join(' ')}.`);
    if (at < 0) throw new Error(`"${line}" needs one of = < <= > >= ~ !~ between spaces.`);
    const [operator = '', expected, words] = [rest[at], rest.slice(at + 1).join(' '), new Words(rest.slice(0, at))];
    const actual = await fact(this.#world, words);
    words.rejectUnread();
    const isTime = /^\d.*[hms]$/.test(expected);
    const holds = operator.endsWith('~')
      ? new RegExp(expected).test(String(actual)) === (operator === '~')
      : typeof actual === 'string'
        ? operator === '=' && actual === expected
        : COMPARISONS[operator]?.(actual, isTime ? timeIn(expected) : Number(expected));
    if (holds) return;
    const shown = typeof actual === 'number' && isTime && actual !== END ? timeText(actual) : String(actual);
    const { rewrite } = this.#options;
    if (rewrite !== undefined && operator === '=') rewrite(line, line.replace(/ =( .*)?$/, ` = ${shown}`));
    else throw new Violation('Expectation', `${name} ${rest.join(' ')} (but it is ${shown === '' ? 'empty' : shown})`);
  }
}
