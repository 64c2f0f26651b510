/**
 * Cuts answers in the format of each parser that vLLM ships, with and without a stop string that matches. The table of
 * parsers in docs/llm-reference.md must say what happens.
 */
import type { ChildProcess } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { PATHS } from '@synkti/core/relay/request';
import { jsonIn } from '@synkti/core/text/json';
import { VLLM_PYTHON } from '@synkti/testing/programs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Cutter, clientOf, outcomeOf } from '../cutter.ts';
import { killVllm, reciting, startScript, TOOLS } from './engine.ts';
import { CALLS, MARKERS, THOUGHTS } from './formats.ts';

type Kind = 'tool' | 'reasoning';
type Body = Record<string, unknown>;
interface Outcome {
  readonly error?: string;
  readonly choices?: readonly { content: string; reasoning: string; calls: string[] }[];
}

/** `hf` has no format of its own: it reads one from the files of a model. */
const FORMATS: Record<Kind, Record<string, string>> = {
  tool: { ...CALLS, hf: '' },
  reasoning: { ...THOUGHTS, hf: '' },
};
const CASES = (['tool', 'reasoning'] as const).flatMap((kind) =>
  Object.keys(FORMATS[kind])
    .sort()
    .map((name) => [kind, name] as const),
);
const THINKING = { chat_template_kwargs: { thinking: true, enable_thinking: true, reasoning_effort: 'high' } };
const STOP = 'END';

/** These are the rows of the manual's table, from the best result to the worst. */
const RESULTS = ['exact', 'differs with a stop string', 'interrupted', 'not parsed'] as const;

/** Some parsers depend on the sizes of chunks, and so on timing. A run can therefore be better than the table, but not worse. */
function allowedResults(kind: Kind, name: string): readonly string[] {
  const section = /### Parsers\n(.*?)\n#/s.exec(readFileSync('docs/llm-reference.md', 'utf8'))?.[1] ?? '';
  const rows = section
    .split('\n')
    .filter((line) => line.startsWith('|'))
    .slice(2);
  const row = rows.findIndex((line) => line.split('|')[kind === 'tool' ? 2 : 3]?.includes(`\`${name}\``));
  return RESULTS[row] === 'not parsed' ? ['not parsed'] : RESULTS.slice(0, row + 1);
}

/** Whether the engine's own parser has understood the answer. With the tokenizer of the test, not all do. */
function isParsed(kind: Kind, name: string, { choices: [choice] = [] }: Outcome): boolean {
  if (choice === undefined) return false;
  const thought = name === 'minimax_m2_append_think' ? choice.content : choice.reasoning;
  if (kind === 'reasoning') return thought.includes('I need') && choice.content.includes('日本');
  const areValid = choice.calls.every((call) => jsonIn(call.replace('#weather', '')) !== undefined);
  return areValid && choice.calls.join().includes('Oslo') && !choice.content.includes('<');
}

describe.skipIf(VLLM_PYTHON === null)("the relay with vLLM's parsers", { tags: ['vllm'], timeout: 900_000 }, () => {
  const started: ChildProcess[] = [];
  let [common, harmony, tekken, adapter] = ['', '', '', ''];
  let cutter: Cutter;
  let plans = 0;

  beforeAll(async () => {
    adapter = mkdtempSync(join(tmpdir(), 'synkti-adapter-'));
    writeFileSync(join(adapter, 'adapter_config.json'), '{"r": 4, "lora_alpha": 4, "target_modules": ["v_proj"]}');
    const start = async (VOCABULARY: string, flags: string): Promise<string> => {
      const all = `--enable-scale-out --enable-auto-tool-choice ${flags}`.split(' ');
      const variables = { VOCABULARY, MARKERS: MARKERS.join(' ') };
      return (await startScript(started, new URL('server.py', import.meta.url), all, variables)).url;
    };
    common = await start('chatml', `--tool-call-parser=hermes --enable-lora --lora-modules sql=${adapter}`);
    harmony = await start('harmony', '--tool-call-parser=openai --reasoning-parser=openai_gptoss');
    tekken = await start('tekken', '--tool-call-parser=mistral --reasoning-parser=mistral');
    cutter = await new Cutter([]).start();
  }, 900_000);
  afterAll(async () => {
    started.forEach(killVllm);
    rmSync(adapter, { recursive: true });
    await cutter?.close();
  });

  async function relayed(body: Body, after: number[]) {
    const id = String(plans++);
    const outcome: Outcome = await outcomeOf(clientOf(cutter.relayUrl, { id, after }), body);
    return { outcome, answers: cutter.answersOf(id) };
  }

  /** Cuts an answer early, in the middle, and late. Returns the outcomes that are not the uninterrupted one. */
  async function deviations(body: Body): Promise<Outcome[]> {
    const whole = await relayed(body, []);
    // The parser of gpt-oss reads token IDs, so vLLM leaves the stop string in its answer. A continuation omits it.
    const expected =
      'stop' in body ? JSON.parse(JSON.stringify(whole.outcome).replace(` ${STOP}"`, ' "')) : whole.outcome;
    const events = whole.answers[0]?.events ?? 0;
    const cuts = await Promise.all(
      [0.3 * events, 0.6 * events, events - 3].map((at) => relayed(body, [Math.round(at)])),
    );
    expect(cuts.map(({ answers }) => answers[0]?.isCut)).toEqual([true, true, true]);
    return cuts
      .map(({ outcome }) => outcome)
      .filter((one) => ![expected, whole.outcome].some((right) => isDeepStrictEqual(one, right)));
  }

  it('continues the answer of an adapter without a limit, past an engine that lacks it', async () => {
    const body = reciting('It is a plain answer without tools.', { model: 'sql' });
    cutter.engines = [tekken, common];
    const { outcome, answers } = await relayed(body, [5]);
    expect(outcome).toEqual(await outcomeOf(clientOf(common), body));
    expect(answers.map(({ status }) => status)).toEqual([404, 200, 404, 200]);
    expect(answers.at(-1)?.path).toBe(PATHS.completion);
    expect(
      (await relayed({ ...body, stream: false, stream_options: undefined, n: 2 }, [])).outcome.choices,
    ).toHaveLength(2);
  });

  it("names Mistral's parser when its calls cannot continue", async () => {
    cutter.engines = [tekken];
    const body = JSON.stringify(reciting(CALLS.mistral ?? '', { tools: TOOLS }));
    const headers = { 'x-cut': JSON.stringify({ id: 'mistral', after: [20] }) };
    const response = await fetch(cutter.relayUrl + PATHS.chat, { method: 'POST', headers, body });
    expect(await response.text()).toContain('tools with the parser mistral');
  });

  it('knows all parsers', async () => {
    const shipped = (await (await fetch(`${common}/parsers`)).json()) as Record<Kind, string[]>;
    expect(CASES).toEqual(Object.entries(shipped).flatMap(([kind, names]) => names.sort().map((name) => [kind, name])));
  });

  it.each(CASES)('does what the manual says with the %s parser %s', async (kind, name) => {
    const url = name.startsWith('openai') ? harmony : name === 'mistral' ? tekken : common;
    const query = name.startsWith('cohere') ? `tool=${name}&reasoning=${name}` : `${kind}=${name}`;
    const isSet = url !== common || (await fetch(`${url}/parsers?${query}`, { method: 'PUT' })).ok;
    const options = kind === 'tool' ? { tools: TOOLS } : url === common ? THINKING : {};
    // Parsers look for their markers in the prompt too, so the script must not show them.
    const content = JSON.stringify([FORMATS[kind][name]]).replace(/[«»]/g, '').replaceAll('<', '\\u003c');
    const body = { model: 'm', messages: [{ role: 'user', content }], stream: true, ...options };
    const allowed = allowedResults(kind, name);
    if (!isSet || !isParsed(kind, name, await outcomeOf(clientOf(url), body)))
      return expect(allowed).toContain('not parsed');
    cutter.engines = [url];
    const [plain, stopped] = [await deviations(body), await deviations({ ...body, stop: STOP })];
    const result = RESULTS[plain.length > 0 ? 2 : stopped.length > 0 ? 1 : 0];
    expect(allowed, JSON.stringify([plain, stopped])).toContain(result);
    expect(plain.filter(({ error }) => error !== 'interrupted')).toEqual([]);
  });
});
