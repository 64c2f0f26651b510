import { expect, it } from 'vitest';
import { answersText, cacheHitPercent, parseAnswers, RecentWindow } from '../../relay/recent.ts';
import { monoMs } from '../../time.ts';

const minutes = (count: number) => monoMs(60_000 * count);

it('adds up the answers of the last 15 minutes', () => {
  const window = new RecentWindow();
  expect(answersText(window.sum(minutes(0)))).toBeNull();
  window.add({ answers: 1 }, minutes(0));
  window.add({ answers: 1, interrupted: 1 }, minutes(10.5));
  window.add({ continued: 2, refused: 1, silenceMs: 1_800.4 }, minutes(10.9));
  window.add({ silenceMs: 900 }, minutes(11));
  const texts = [14, 15, 25, 26].map((count) => answersText(window.sum(minutes(count))));
  expect(texts).toEqual(['2 1 2 1 1800', '1 1 2 1 1800', '0 0 0 0 900', null]);
  expect(parseAnswers(texts[0])).toEqual({
    answers: 2,
    interrupted: 1,
    continued: 2,
    refused: 1,
    silenceMs: 1_800,
    promptTokens: 0,
    cachedTokens: 0,
  });
});

it('adds the tokens and the detour of a relay with affinity', () => {
  const window = new RecentWindow();
  window.add({ promptTokens: 4e9, cachedTokens: 3e9 }, minutes(0));
  expect(cacheHitPercent(parseAnswers(answersText(window.sum(minutes(0)))))).toBe(75);
  const idle = parseAnswers(answersText(null, 'unreachable'));
  expect([idle?.detour, cacheHitPercent(idle)]).toEqual(['unreachable', null]);
});

it.each([undefined, '', '1 2 3 4', '1 2 3 4 5 6', '1 2 3 4 -5', '1 2 3 4 9999999999'])(
  'rejects the figures %j',
  (text) => {
    expect(parseAnswers(text)).toBeNull();
  },
);
