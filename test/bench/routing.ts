/**
 * Replays recorded conversations of a coding agent through the decisions of two relays (_routing-model.ts), and measures
 * the CPU time of affinity: `npm run bench -- routing --trace FOLDER`, with the folder `traces` of callanjfox/kv-cache-tester.
 *
 *     --half tuning     uses the conversations on which the constants are chosen, instead of the reported ones
 *     --nodes 4,16      sets the sizes of the cluster
 *     --router PROGRAM  instead compares the relay with `vllm-router`, both over HTTP
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { PATHS } from '@synkti/core/relay/request';
import { randomInt, seededRng } from '@synkti/core/rng';
import { cpuTimes, overHttp, replayingRelays, type StartRouters, vllmRouter } from './_routing-http.ts';
import {
  BLOCK_TOKENS,
  byTurns,
  type Outcome,
  type Policy,
  replay,
  type Scene,
  type Turn,
  withAffinity,
} from './_routing-model.ts';

const say = (line: string): boolean => process.stdout.write(`${line}\n`);
const option = { type: 'string' } as const;
const {
  trace,
  half = 'reported',
  nodes: sizes = '4,16',
  router,
} = parseArgs({ options: { trace: option, half: option, router: option, nodes: option } }).values;

const HASHES_PER_BLOCK = BLOCK_TOKENS / 64;
const MAX_FILE_BYTES = 700_000;
const CONVERSATIONS = 300;
const SIZES = sizes.split(',').map(Number);
/** A scene has as many runs as it takes to have this many nodes. */
const NODES_IN_ALL_RUNS = 64;

function refuse(message: string): never {
  process.stderr.write(`${message}\n`);
  process.exit(2);
}

function readTurns(path: string): Turn[] {
  const { requests = [] }: { requests?: { hash_ids?: number[]; out: number; think_time?: number }[] } = JSON.parse(
    readFileSync(path, 'utf8'),
  );
  return requests.flatMap(({ hash_ids: hashes, out, think_time: pauseS }) => {
    const blocks = (hashes ?? []).filter((_, index) => (index + 1) % HASHES_PER_BLOCK === 0);
    return hashes?.length ? { blocks, answerTokens: out, pauseS: Math.min(120, Math.max(1, pauseS ?? 1)) } : [];
  });
}

function readHalf(folder: string): Turn[][] {
  const parity = ['tuning', 'reported'].indexOf(half);
  if (parity < 0) refuse(`There is no half "${half}". Use tuning or reported.`);
  const scripts = (existsSync(folder) ? readdirSync(folder).sort() : [])
    .map((name) => join(folder, name))
    .filter((path) => path.endsWith('.json') && statSync(path).size < MAX_FILE_BYTES)
    .filter((_, index) => index < CONVERSATIONS && index % 2 === parity)
    .map(readTurns)
    .filter((turns) => turns.length > 0);
  if (scripts.length === 0)
    refuse(`${folder} has no conversations. Use the folder traces of callanjfox/kv-cache-tester.`);
  say(`${scripts.length} conversations of the ${half} half: hit rate, and the time to the first token`);
  return scripts;
}

const show = (name: string, { hitPercent, meanS, p95S }: Outcome): boolean =>
  say(
    `  ${name.padEnd(40)} ${hitPercent.toFixed(1).padStart(4)}%, mean ${meanS.toFixed(1)} s, p95 ${p95S.toFixed(1)} s`,
  );
const goal = (name: string, isMet: boolean): boolean => say(`  ${isMet ? 'met   ' : 'MISSED'} ${name}`);

const SCENES: Readonly<Record<string, Omit<Scene, 'nodes'>>> = {
  steady: {},
  'with replacements': { replaces: true },
  'without a common system prompt': { shares: 'turns' },
  'without any shared prefix': { shares: 'nothing' },
};

async function compareWithTurns(scripts: Turn[][], scene: Scene): Promise<void> {
  const measure = async (name: string, create: () => Policy): Promise<Outcome> => {
    const runs: Outcome[] = [];
    while (runs.length * scene.nodes < NODES_IN_ALL_RUNS)
      runs.push(await replay(scripts, scene, create(), runs.length));
    const mean = (field: keyof Outcome): number => runs.reduce((sum, run) => sum + run[field], 0) / runs.length;
    const outcome = { hitPercent: mean('hitPercent'), meanS: mean('meanS'), p95S: mean('p95S') };
    show(name, outcome);
    return outcome;
  };
  const [turns, affinity] = [await measure('by turns', byTurns), await measure('affinity', withAffinity)];
  if (scene.shares === undefined) {
    await measure('affinity, if all hints are lost', () => withAffinity(false));
    goal('a hit rate of 75%', affinity.hitPercent >= 75);
    goal('half of the mean time by turns', affinity.meanS <= turns.meanS / 2);
  }
  goal('a 95th percentile no worse than by turns', affinity.p95S <= turns.p95S);
}

async function compareSharedPrefixes(): Promise<void> {
  const rng = seededRng('shared prefixes');
  const turnOf = (length: number): Turn => ({
    blocks: Array.from({ length }, (_, index) => index),
    answerTokens: 50 + randomInt(rng, 500),
    pauseS: 1 + randomInt(rng, 20),
  });
  const agents = Array.from({ length: 50 }, () =>
    Array.from({ length: 15 + randomInt(rng, 20) }, (_, turn) => turnOf(8 + turn)),
  );
  const questions = Array.from({ length: 50 }, () => [turnOf(26)]);
  for (const [name, scripts, scene, percent] of [
    ['questions about 96 documents', questions, { nodes: 16, documents: 96 }, 80],
    ['16 runs of each task', agents, { nodes: 16, sameOpening: 16 }, 88],
    ['one opening for all', agents, { nodes: 16, sameOpening: Number.MAX_SAFE_INTEGER }, null],
  ] as const) {
    say(`16 nodes, ${name}`);
    const [turns, affinity] = [
      await replay(scripts, scene, byTurns(), 0),
      await replay(scripts, scene, withAffinity(), 0),
    ];
    show('by turns', turns);
    show('affinity', affinity);
    if (percent !== null) goal(`a hit rate of ${percent}%`, affinity.hitPercent >= percent);
    goal('a 95th percentile no worse than by turns', affinity.p95S <= turns.p95S);
  }
}

async function compareWithRouter(scripts: Turn[][], nodes: number, program: string): Promise<void> {
  const others: [string, StartRouters][] = [
    ['cache_aware', vllmRouter(program, '--policy cache_aware')],
    [
      'cache_aware, for few requests',
      vllmRouter(program, '--policy cache_aware --balance-abs-threshold 4 --cache-threshold 0.8'),
    ],
    ['consistent_hash, with session IDs', vllmRouter(program, '--policy consistent_hash')],
  ];
  for (const api of ['chat', 'completion'] as const) {
    say(`${nodes} nodes, ${PATHS[api]}`);
    const rates: number[] = [];
    for (const [name, start] of [...others, ['two relays', replayingRelays] as const]) {
      const outcome = await overHttp(start, api, nodes, (policy) => replay(scripts, { nodes }, policy, 0));
      show(name, outcome);
      rates.push(outcome.hitPercent);
    }
    goal("at least the router's hit rate", rates.at(-1) === Math.max(...rates));
  }
}

async function measureCpu(): Promise<void> {
  const code = (kB: number): string => 'const x = "é" + y;\n'.repeat(Math.round((1_000 * kB) / 23));
  const turns = Array.from({ length: 150 }, (_, i) => ({ role: i % 2 ? 'user' : 'assistant', content: code(1) }));
  const opening = (kB: number, id: number) => [
    { role: 'system', content: code(kB) },
    { role: 'user', content: `${id}?` },
  ];
  const cases: [string, string, (id: number) => object][] = [
    ["an agent's chat", PATHS.chat, (id) => ({ messages: [...opening(50, id), ...turns] })],
    ['a chat that is all opening', PATHS.chat, (id) => ({ messages: opening(200, id) })],
    ['a text completion', PATHS.completion, (id) => ({ prompt: `${code(200)}${id}?` })],
  ];
  say('CPU time for a request of 200 kB, with 16 nodes');
  for (const [name, path, bodyOf] of cases) {
    const [withoutMs, addedMs] = await cpuTimes(path, bodyOf);
    goal(`at most 1 ms more for ${name}: ${withoutMs.toFixed(2)} + ${addedMs.toFixed(2)} ms`, addedMs <= 1);
  }
}

if (!SIZES.every((size) => Number.isInteger(size) && size > 1)) refuse('--nodes needs numbers from 2, such as 4,16.');
if (trace === undefined) say('To replay conversations, add --trace FOLDER.');
else {
  const scripts = readHalf(trace);
  for (const nodes of SIZES) {
    if (router !== undefined) await compareWithRouter(scripts, nodes, router);
    for (const [name, scene] of router === undefined ? Object.entries(SCENES) : []) {
      say(`${nodes} nodes, ${name}`);
      await compareWithTurns(scripts, { ...scene, nodes });
    }
  }
}
if (router === undefined) {
  await compareSharedPrefixes();
  await measureCpu();
}
