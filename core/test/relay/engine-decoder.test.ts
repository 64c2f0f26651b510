/** vllm/parsers.long.test.ts has the real parsers. Here, they are replies that a test writes. */
import { expect, it } from 'vitest';
import { EngineDecoder, tokensBeforeStop } from '../../relay/engine-decoder.ts';
import { contextLengthIn, Lookups } from '../../relay/lookups.ts';
import { ParserTime } from '../../relay/parser-time.ts';
import { parseRequest } from '../../relay/request.ts';
import { Transcript } from '../../relay/transcript.ts';
import { monoMs } from '../../time.ts';

const parsed = parseRequest('chat', '{"tools":[{}]}');
if (!parsed.ok) throw new Error(parsed.error);
const request = parsed.value;

/** The arguments of each call, or null for a missing one. */
type Calls = readonly (string | null)[];

const messageOf = (calls: Calls, content = '') => ({
  content,
  tool_calls: calls.flatMap((text, index) =>
    text === null ? [] : { index, id: 'id', function: { name: 'f', arguments: text } },
  ),
});

/** Returns the client's calls in the order of their arrival, or `error`. */
function decode(client: Calls, streamed: Calls, whole: Calls, isCutOff: boolean): Calls | 'error' {
  const [transcript, lookups] = [Transcript.ofMessage(messageOf(client, 'Ok.\n')), new Lookups(request, '')];
  const decoder = new EngineDecoder({ request, promptIds: [], transcript, lookups }, new ParserTime());
  decoder.add({ ids: [1], text: 'a' });
  for (let step = 0; !decoder.isDone; step++) {
    if (step === 1) decoder.end({ ids: [], text: '' }, 0, isCutOff);
    const deltas = decoder.read(monoMs(0));
    if (typeof deltas === 'string') return 'error';
    for (const delta of deltas) transcript.add(delta);
    const chunk = { choices: [{ delta: step === 0 ? messageOf(streamed, 'Ok.\n') : {} }] };
    for (const lookup of lookups.unsent.splice(0)) {
      lookup.reply = lookup.body?.stream ? { chunk } : { choices: [{ message: messageOf(whole, 'Ok.') }] };
    }
  }
  return [...transcript.calls.values()].map((call) => call.arguments);
}

const [A, B, HALF] = ['{"a":1}', '{"b":2}', '{"b":'];

it.each<[string, Calls, Calls, Calls, boolean, Calls | 'error']>([
  ['keeps the values of the stream', [], [A], ['{"a":"1"}'], false, [A]],
  ['adds calls that the stream has lost', [], [], [A, '{}'], false, [A, '{}']],
  ['keeps the order of calls', [], [null, ''], [A, B], false, [A, B]],
  ['completes a call that the stream contradicts', [A, HALF], ['x'], [A, B], false, [A, B]],
  ['does not complete a call that is cut off', [], [A, HALF], [A, B], true, [A, HALF]],
  ['fails if an answer that is cut off has lost a call', [], [HALF], [B, '{}'], true, 'error'],
  ['fails if the client has a call without its arguments', [], ['{}'], [A], false, 'error'],
  ['fails if both contradict the client', [A], [B], [B], false, 'error'],
])('%s', (_, client, streamed, whole, isCutOff, expected) => {
  expect(decode(client, streamed, whole, isCutOff)).toEqual(expected);
});

it.each([
  [4, [0, 1, 0, 2, 'E'.charCodeAt(0)]],
  [5, [0, 1, 0, 2]],
  [8, [0, 1, 0]],
])('keeps the IDs of tokens without text if a stop string takes %i characters', (excess, expected) => {
  const texts = ['', 'It', ' is', 'END', '!!'];
  const lookups = new Lookups(request, '');
  const find = () => tokensBeforeStop(lookups, [0, 1, 0, 2, 3, 4], excess, 1);
  while (find() === undefined) {
    for (const lookup of lookups.unsent.splice(0)) {
      const { tokens = [], prompt } = lookup.body as { tokens?: number[]; prompt?: string };
      lookup.reply = { prompt: tokens.map((id) => texts[id]).join(''), tokens: [...Buffer.from(` ${prompt}`)] };
    }
  }
  expect(find()).toEqual(expected);
});

it('gives an adapter the context length of its base model', () => {
  const data = [
    { id: 'sql', parent: 'm', max_model_len: null },
    { id: 'm', parent: null, max_model_len: 99 },
  ];
  expect(contextLengthIn({ data }, 'sql')).toBe(99);
});
