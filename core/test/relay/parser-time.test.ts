import { expect, it } from 'vitest';
import { EngineDecoder } from '../../relay/engine-decoder.ts';
import { type Lookup, Lookups } from '../../relay/lookups.ts';
import { ParserTime } from '../../relay/parser-time.ts';
import { parseRequest } from '../../relay/request.ts';
import { Transcript } from '../../relay/transcript.ts';
import { monoMs } from '../../time.ts';

const PARSE_MS = 200;
const SPAN_MS = 60_000;

function answerWith(time: ParserTime) {
  const parsed = parseRequest('chat', '{}');
  if (!parsed.ok) throw new Error(parsed.error);
  const lookups = new Lookups(parsed.value, '');
  const decoder = new EngineDecoder(
    { request: parsed.value, promptIds: [], transcript: new Transcript(), lookups },
    time,
  );
  const step = (nowMs: number): Lookup[] => {
    decoder.add({ ids: [1], text: 'a' });
    decoder.read(monoMs(nowMs));
    return lookups.unsent.splice(0);
  };
  return { decoder, step, requests: 0 };
}

it.each([
  [1, 1],
  [20, 1],
  [20, 4],
])('gives %i answers equal parts of a quarter of %i engines', (count, engines) => {
  const time = Object.assign(new ParserTime(), { engines });
  const answers = Array.from({ length: count }, () => answerWith(time));
  const open = new Map<Lookup, number>();
  for (let nowMs = 0; nowMs < SPAN_MS; nowMs += 50) {
    for (const [lookup, sentMs] of open) {
      if (nowMs === sentMs + PARSE_MS) Object.assign(lookup, { reply: { chunk: {} }, durationMs: PARSE_MS });
    }
    for (const answer of answers) {
      for (const lookup of answer.step(nowMs)) {
        open.set(lookup, nowMs);
        answer.requests++;
      }
    }
  }
  expect((open.size * PARSE_MS) / SPAN_MS / engines).toBeCloseTo(0.25, 1);
  expect((open.size - engines) * PARSE_MS).toBeLessThanOrEqual(0.25 * SPAN_MS * engines);
  for (const { requests } of answers) expect(Math.abs(requests - open.size / count)).toBeLessThanOrEqual(1);
});

it('lets the end of an answer pass, and waits neither for a lost request nor for a client that has left', () => {
  const time = new ParserTime();
  const [lost, left, ending, last] = [answerWith(time), answerWith(time), answerWith(time), answerWith(time)];
  expect([lost, left, ending, last].map(({ step }) => step(0).length)).toEqual([1, 0, 0, 0]);
  ending.decoder.end({ ids: [], text: '' }, 0, false);
  expect([ending.step(1), last.step(1), last.step(4_000)].map((sent) => sent.length)).toEqual([1, 0, 1]);
});
