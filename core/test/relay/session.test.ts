import { describe, expect, it } from 'vitest';
import { noExtraRequests } from '../../relay/attempts.ts';
import { ParserTime } from '../../relay/parser-time.ts';
import { parseRequest } from '../../relay/request.ts';
import { type AnswerResult, AnswerSession, type EngineStream } from '../../relay/session.ts';
import { randomInt, seededRng } from '../../rng.ts';
import { monoMs } from '../../time.ts';
import { World } from './world.ts';

const TIMES = { responseMs: 20, promptMs: 500, tokenMs: 1_000 };
const SECOND = 1_000;
const SILENCE_MS = 1_500;

const textOf = (tokens: number): string => Array.from({ length: tokens }, (_, i) => ` ${i + 1}`).join('');

describe('answers in virtual time', () => {
  it('continue within 3 s when half of the engines are interrupted and one crashes', () => {
    const world = new World(6, TIMES, SILENCE_MS);
    const rng = seededRng('answers');
    // They take 10 to 300 s.
    const lengths = Array.from({ length: 200 }, () => 10 + randomInt(rng, 290));
    for (const [index, tokens] of lengths.entries()) world.in(5 * index, () => world.start(tokens));
    const [first, second, third, , , crashed] = world.engines;
    for (const engine of [first, second, third]) {
      if (engine === undefined) continue;
      world.in(5 * SECOND, () => {
        engine.isRegistered = false;
      });
      world.in(25 * SECOND, () => world.terminate(engine));
    }
    if (crashed !== undefined) {
      world.in(12 * SECOND, () => {
        crashed.isSilent = true;
      });
      // The health checks of the load balancer fail.
      world.in(32 * SECOND, () => {
        crashed.isRegistered = false;
      });
    }
    world.run(400 * SECOND);
    expect(world.answers.map(({ text, result }) => ({ text, result }))).toEqual(
      lengths.map((tokens) => ({ text: textOf(tokens), result: 'complete' })),
    );
    expect(world.continuations).toBeGreaterThan(100);
    expect(Math.max(...world.answers.map(({ silenceMs }) => silenceMs))).toBeLessThan(3 * SECOND);
  });

  it('continue within 3 s although a pause of all engines has just used up the extra requests', () => {
    const world = new World(4, { responseMs: 10, promptMs: 300, tokenMs: 50 }, SILENCE_MS);
    for (let answer = 0; answer < 20; answer++) world.start(100);
    const silence = (count: number) => (): void => {
      for (const [index, engine] of world.engines.entries()) engine.isSilent = index < count;
    };
    world.in(500, silence(4));
    world.in(2_700, silence(0));
    world.in(3_500, silence(1));
    world.run(20 * SECOND);
    expect(world.answers.every(({ text }) => text === textOf(100))).toBe(true);
    expect(Math.max(...world.answers.map(({ silenceMs }) => silenceMs))).toBeLessThan(3 * SECOND);
  });

  it('do not move at each token between engines that start quickly and write slowly', () => {
    const world = new World(4, { responseMs: 10, promptMs: 300, tokenMs: 2_500 }, SILENCE_MS);
    for (let answer = 0; answer < 20; answer++) world.start(100);
    world.run(60 * SECOND);
    expect(world.requests).toBeLessThan(300);
  });

  it('do not add many requests when all engines are silent', () => {
    const world = new World(6, TIMES, SILENCE_MS);
    for (let answer = 0; answer < 100; answer++) world.start(40);
    world.in(5 * SECOND, () => {
      for (const engine of world.engines) engine.isSilent = true;
    });
    world.in(15 * SECOND, () => {
      for (const engine of world.engines) engine.isSilent = false;
    });
    world.run(60 * SECOND);
    expect(world.answers.every(({ text, result }) => text === textOf(40) && result === 'complete')).toBe(true);
    expect(world.requests).toBeLessThan(400);
  });
});

/** An answer whose engines are controlled by the test. */
function open(stream: boolean) {
  const read = parseRequest('chat', JSON.stringify({ messages: [], max_tokens: 9, stream }));
  if (!read.ok) throw new Error(read.error);
  const sent: EngineStream[] = [];
  const results: AnswerResult[] = [];
  const errors: unknown[] = [];
  const zero = monoMs(0);
  const limits = { silenceMs: SILENCE_MS, usualResponseMs: 10, reasoningEnd: '', extra: noExtraRequests(zero) };
  let nowMs = zero;
  const session: AnswerSession = new AnswerSession(
    read.value,
    {
      limits: { ...limits, answers: 1, parserTime: new ParserTime() },
      send: (engine) => void sent.push(engine),
      lookUp: (lookup) => {
        lookup.reply = null;
        session.lookedUp(lookup, nowMs);
      },
      write: () => {},
      end: (result, _, error) => {
        results.push(result);
        if (error !== null) errors.push(JSON.parse(error.event.slice('data: '.length)).error.message);
      },
      continued: () => {},
      silent: () => {},
    },
    zero,
  );
  // The engines refuse each lookup at once.
  const look = session.look.bind(session);
  session.look = (ms) => {
    nowMs = ms;
    look(ms);
  };
  session.look(zero);
  const engine = (index: number): EngineStream => {
    const found = sent[index];
    if (found === undefined) throw new Error(`There are only ${sent.length} requests.`);
    return found;
  };
  const sendText = (index: number, ms: number, end: string | null = null, ids = {}): void => {
    const choices = [{ index: 0, delta: { content: 'a' }, finish_reason: end, ...ids }];
    session.handleData(engine(index), JSON.stringify({ id: 'answer', choices }), monoMs(ms));
  };
  return { session, sent, results, errors, engine, sendText };
}

describe('an answer', () => {
  const IDS = { token_ids: [1], prompt_token_ids: [0] };

  it.each([
    [400, 'text'],
    [404, 'text'],
    [503, 'text'],
    [400, 'no text'],
    [429, 'no text'],
  ])('continues when another engine responds with %i and the client has %s', (status, has) => {
    const { session, results, engine, sendText } = open(true);
    if (has === 'text') sendText(0, 100, null, IDS);
    session.look(monoMs(1_600));
    session.rejected(engine(1), status, monoMs(1_610));
    expect(results).toEqual([]);
    sendText(0, 2_000, 'stop', IDS);
    session.handleData(engine(0), '[DONE]', monoMs(2_000));
    expect(results).toEqual(['complete']);
  });

  it('waits for its silent engine when the others reject the request', () => {
    const { session, sent, results, engine, sendText } = open(true);
    sendText(0, 0, null, IDS);
    session.look(monoMs(1_500));
    for (const index of [1, 2]) session.rejected(engine(index), 400, monoMs(1_510));
    session.look(monoMs(600_000));
    expect([sent.length, results]).toEqual([3, []]);
    session.failed(engine(0), 'the stream ended early', true, monoMs(600_000));
    expect(results).toEqual(['interrupted']);
  });

  it.each([
    ['a stream', true, {}, 600],
    ['no stream', false, {}, 600],
    ['no stream, and token IDs', false, IDS, 25],
  ])('needs one request with %s if its engine pauses', (_, stream, ids, seconds) => {
    const { session, sent, results, engine, sendText } = open(stream);
    sendText(0, 0, null, ids);
    for (let ms = 0; ms <= seconds * SECOND; ms += 500) session.look(monoMs(ms));
    sendText(0, seconds * SECOND, 'stop', ids);
    session.handleData(engine(0), '[DONE]', monoMs(seconds * SECOND));
    expect([sent.length, results]).toEqual([1, ['complete']]);
  });

  it('keeps its first request while all engines hold back a long tool call', () => {
    const { session, sent, results, engine, sendText } = open(true);
    for (let ms = 0; ms <= 400 * SECOND; ms += 500) {
      for (const one of sent) if (one.stage === 'sent') session.accepted(one, monoMs(ms));
      session.look(monoMs(ms));
    }
    sendText(0, 400 * SECOND, 'tool_calls');
    session.handleData(engine(0), '[DONE]', monoMs(400 * SECOND));
    expect(results).toEqual(['complete']);
    expect(sent.length).toBeLessThanOrEqual(6);
  });

  it('continues without a stream when its engine stays silent', () => {
    const { session, sent, sendText } = open(false);
    sendText(0, 0, null, IDS);
    session.look(monoMs(30_000));
    expect(sent[1]?.source.isContinuation).toBe(true);
  });

  it.each([400, 429])('is rejected when all engines respond with %i', (status) => {
    const { session, sent, results, engine } = open(true);
    session.look(monoMs(1_100));
    for (let index = 0; index < sent.length; index++) session.rejected(engine(index), status, monoMs(1_200));
    expect(results).toEqual(['rejected']);
  });

  it.each(['{"error":{"message":"Too hot."}}', '{"message":"Too hot."}', '{"error":"Too hot."}', 'Too hot.'])(
    "ends with the engine's words if %s arrives after a comment",
    (body) => {
      const { session, sent, errors } = open(true);
      session.look(monoMs(16_000));
      for (const one of sent) session.rejected(one, 400, monoMs(16_000), body);
      expect(errors).toEqual(['Too hot.']);
    },
  );

  it.each([
    [false, 'The model `sql` does not exist.'],
    [true, 'they lack its model'],
  ])('asks eight engines for its adapter (text: %s)', (hasText, words) => {
    const { session, sent, errors, engine, sendText } = open(true);
    if (hasText) sendText(0, 0, null, IDS);
    session.failed(engine(0), 'the stream ended early', true, monoMs(0));
    for (const one of sent)
      session.rejected(one, 404, monoMs(0), '{"error":{"message":"The model `sql` does not exist."}}');
    expect([sent.length - 1, errors]).toEqual([8, [expect.stringContaining(words)]]);
  });

  it('starts again at most four times when the client wants no stream and its engines crash', () => {
    const { session, sent, results, engine, sendText } = open(false);
    for (let index = 0; index < 10 && results.length === 0; index++) {
      sendText(index, 0);
      session.failed(engine(index), 'the stream ended early', true, monoMs(0));
    }
    expect([sent.length, results]).toEqual([5, ['interrupted']]);
  });
});
