import { describe, expect, it } from 'vitest';
import { Attempts, addAttempt, failAttempt, isHopeless, keepAttempt } from '../../relay/attempts.ts';
import { refusedContext } from '../../relay/context.ts';
import { canCopy, isScaleOutPath, LongestResponse, nextForwardMs } from '../../relay/forwarding.ts';
import { monoMs as at, NEVER } from '../../time.ts';
import { World } from './world.ts';

const SECOND = 1_000;
const TIMES = { responseMs: 20, promptMs: 200, tokenMs: 100 };

describe('a hung engine that still accepts requests', () => {
  function worldWithHang(): World {
    const world = new World(2, TIMES, 1_500);
    const [hung] = world.engines;
    world.in(2 * SECOND, () => Object.assign(hung ?? {}, { isSilent: true, acceptsSilently: true }));
    return world;
  }

  it('delays a running answer by less than 2 s', () => {
    const world = worldWithHang();
    world.start(100);
    world.run(20 * SECOND);
    expect(world.answers).toMatchObject([{ result: 'complete' }]);
    expect(world.continuations).toBe(1);
    expect(world.answers[0]?.silenceMs).toBeLessThan(2 * SECOND);
  });

  it('gets a copy of each new answer after 10 s, although only a few are sent at a time', () => {
    const world = worldWithHang();
    world.in(3 * SECOND, () => {
      for (let answer = 0; answer < 100; answer++) world.start(5);
    });
    world.run(20 * SECOND);
    // The hung engine gets half of the answers, and half of their copies.
    expect([world.requests, world.answers.filter(({ result }) => result === 'complete').length]).toEqual([150, 75]);
  });

  it('leaves the whole time for finding another engine when it is stopped after minutes', () => {
    const attempts = new Attempts(at(0));
    const stream = { stage: 'sent' as const, latestMs: at(0) };
    addAttempt(attempts, stream);
    keepAttempt(attempts, stream, true, at(0));
    failAttempt(attempts, stream, true, at(300_000));
    expect([359_999, 360_000].map((ms) => isHopeless(attempts, true, at(ms)))).toEqual([false, true]);
  });
});

it('sends few copies when all engines have long queues', () => {
  const world = new World(2, { ...TIMES, promptMs: 40 * SECOND }, 1_500);
  for (let answer = 0; answer < 40; answer++) world.start(2);
  world.run(45 * SECOND);
  expect(world.answers.every(({ result }) => result === 'complete')).toBe(true);
  expect(world.requests).toBeGreaterThan(40);
  expect(world.requests).toBeLessThanOrEqual(46);
});

describe('a forwarded request', () => {
  it('gets at most two copies, after 30 s or twice the longest recent response', () => {
    const attempts = new Attempts(at(0), false);
    const send = (ms: number): unknown => addAttempt(attempts, { stage: 'sent', latestMs: at(ms) });
    expect(nextForwardMs(attempts, 0)).toBe(0);
    send(0);
    expect([0, 15_000, 50_000].map((longest) => nextForwardMs(attempts, longest))).toEqual([30_000, 30_000, 100_000]);
    send(30_000);
    expect(nextForwardMs(attempts, 0)).toBe(90_000);
    send(90_000);
    expect(nextForwardMs(attempts, 0)).toBe(NEVER);
  });

  it('is compared with the longest response of 15 minutes', () => {
    const longest = new LongestResponse();
    longest.add(50_000, at(0));
    longest.add(10, at(1_000));
    expect([899_999, 900_000].map((ms) => longest.get(at(ms)))).toEqual([50_000, 0]);
  });

  it.each([
    ['/v1/embeddings', '', true],
    ['/v1/responses', '{"tools":[{"type":"function"}]}', true],
    ['/v1/responses', '{"tools":[{"type":"mcp"}]}', false],
    ['/v1/responses', '{"background":true}', false],
  ])('to %s with %j can be copied: %s', (path, body, expected) => expect(canCopy(path, body)).toBe(expected));
});

it.each([
  ['/v1/chat/completions/derender', true],
  ['/v1/messages/render/', true],
  ['/v1/completions%2F%72ender', true],
  ['/v1/responses/render%0A', true],
  ['/v1/models/team/render', false],
  ['/v1/renderers', false],
])('%s is an endpoint only for the relay: %s', (path, expected) => expect(isScaleOutPath(path)).toBe(expected));

it.each([
  [400, "This model's maximum context length is 1024 tokens.", 1_024],
  [400, 'max_tokens=5000 cannot be greater than max_model_len=4096. Please', 4_096],
  [400, 'max_tokens=5000 cannot be greater than max_model_len=max_total_tokens=4096.', 4_096],
  [400, 'The prompt (length 9) is longer than the maximum model length of 8.', 8],
  [400, 'max_tokens must be at least 1, got 0.', 0],
  [400, 'The model does not exist.', null],
  [500, "This model's maximum context length is 1024 tokens.", null],
])('status %i with %j names the context length %s', (status, error, expected) => {
  expect(refusedContext(status, error)).toBe(expected);
});
