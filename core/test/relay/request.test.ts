import { describe, expect, it } from 'vitest';
import { grammarCause, parseRequest } from '../../relay/request.ts';
import { TextMatcher } from '../../relay/text-matcher.ts';

const obstacle = (body: object): string | null => {
  const read = parseRequest(
    'chat',
    JSON.stringify({ model: 'm', messages: [{ role: 'user', content: 'hi' }], ...body }),
  );
  if (!read.ok) throw new Error(read.error);
  return read.value.obstacle;
};

describe('request for an answer', () => {
  it.each([
    ['tools', { tools: [{ type: 'function' }] }],
    ['tool_choice', { tools: [{ type: 'function' }], stream: true, tool_choice: 'required' }],
    ['tool_choice', { tools: [{ type: 'function' }], stream: true, tool_choice: { type: 'function' } }],
    ['response_format', { response_format: { type: 'json_schema' } }],
    ['structured_outputs', { structured_outputs: { regex: 'a' } }],
    ['n', { n: 2 }],
    ['seed', { seed: 2 ** 63 }],
    ['logprobs', { logprobs: true }],
    ['frequency_penalty', { frequency_penalty: 0.5 }],
    ['presence_penalty', { presence_penalty: -1 }],
    ['include_reasoning', { include_reasoning: false }],
    ['stream_options.continuous_usage_stats', { stream_options: { continuous_usage_stats: true } }],
    ['messages', { messages: [{ role: 'user', content: [{ type: 'image_url', image_url: {} }] }] }],
    ['prompt', { prompt: ['a', 'b'] }],
    ['a_new_parameter', { a_new_parameter: 1 }],
  ])('cannot continue with %s', (name, body) => expect(obstacle(body)).toBe(name));

  it.each([
    { tools: [], tool_choice: 'auto', n: 1, logprobs: false, response_format: { type: 'text' } },
    { tools: [{ type: 'function' }], stream: true, tool_choice: 'auto' },
    { frequency_penalty: 0, presence_penalty: 0, include_reasoning: true, a_new_parameter: null },
    { temperature: 0.8, seed: 7, repetition_penalty: 1.1, stop: ['a'], max_tokens: 5 },
    { messages: [{ role: 'user', content: [{ type: 'text', text: 'a' }] }] },
    { messages: undefined, prompt: [1, 2, 3] },
  ])('can continue with %j', (body) => expect(obstacle(body)).toBeNull());

  it.each([
    ['strict: true', { tools: [null, { function: { strict: true } }] }],
    ['parallel_tool_calls: false', { parallel_tool_calls: false }],
    ['--tool-strict-level', {}],
  ])('names %s as the cause of a grammar', (cause, body) => {
    const read = parseRequest('chat', JSON.stringify(body));
    expect(read.ok && grammarCause(read.value, {})).toContain(cause);
  });

  it('rejects a body that is no JSON object', () => {
    for (const text of ['', '[]', '"a"', 'null']) expect(parseRequest('chat', text)).toMatchObject({ ok: false });
  });
});

describe('text matcher', () => {
  it('finds the first string for every division of the text', () => {
    const text = 'aabaabcd, then more';
    for (let cut = 0; cut <= text.length; cut++) {
      const matcher = new TextMatcher(['abc', 'then']);
      const first = matcher.add(text.slice(0, cut));
      const second = typeof first === 'string' ? matcher.add(text.slice(cut)) : first;
      const before = typeof first === 'string' ? first : '';
      if (typeof second === 'string') throw new Error(`no match at ${cut}`);
      expect([cut, before + second.before, second.found]).toEqual([cut, 'aaba', 'abc']);
    }
  });

  it('holds back only the start of a string', () => {
    const matcher = new TextMatcher(['stop']);
    expect(matcher.add('a s')).toBe('a ');
    expect(matcher.add('t')).toBe('');
    expect(matcher.add('art')).toBe('start');
    expect(matcher.add('sto')).toBe('');
    expect(matcher.flush()).toBe('sto');
  });
});
