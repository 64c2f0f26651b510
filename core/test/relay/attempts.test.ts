import { describe, expect, it } from 'vitest';
import {
  type Attempt,
  Attempts,
  acceptAttempt,
  addAttempt,
  failAttempt,
  isHopeless,
  keepAttempt,
  nextAttemptMs,
  noExtraRequests,
  takeExtraRequest,
} from '../../relay/attempts.ts';
import { monoMs } from '../../time.ts';

const LIMITS = { silenceMs: 1_500, usualResponseMs: 10 };
const at = monoMs;

function send(attempts: Attempts, ms: number): Attempt {
  const attempt: Attempt = { stage: 'sent', latestMs: at(ms) };
  addAttempt(attempts, attempt);
  return attempt;
}

describe('attempts', () => {
  it('sends two requests beside a silent stream, and keeps both when a hung engine accepts one', () => {
    const attempts = new Attempts(at(0));
    expect(nextAttemptMs(attempts, LIMITS)).toBe(0);
    const silent = send(attempts, 0);
    keepAttempt(attempts, silent, true, at(100));
    expect(nextAttemptMs(attempts, LIMITS)).toBe(1_600);
    const second = send(attempts, 1_600);
    expect(nextAttemptMs(attempts, LIMITS)).toBe(1_600);
    const third = send(attempts, 1_600);
    expect(nextAttemptMs(attempts, LIMITS)).toBe(1_830);
    expect(acceptAttempt(attempts, third, at(1_610))).toEqual([]);
    expect(nextAttemptMs(attempts, LIMITS)).toBe(4_610);
    // The silent stream can still resume.
    expect(attempts.open).toEqual([silent, second, third]);
    expect(keepAttempt(attempts, second, true, at(1_700))).toEqual([silent, third]);
  });

  it('limits the time for a response when engines are usually slow', () => {
    const attempts = new Attempts(at(0));
    const slow = { ...LIMITS, usualResponseMs: 5_000 };
    const stream = send(attempts, 0);
    expect(nextAttemptMs(attempts, slow)).toBe(16_000);
    keepAttempt(attempts, stream, true, at(0));
    send(attempts, 1_500);
    send(attempts, 1_500);
    expect(nextAttemptMs(attempts, slow)).toBe(2_100);
  });

  it('continues to send requests beside a silent stream while they fail', () => {
    const attempts = new Attempts(at(0));
    keepAttempt(attempts, send(attempts, 0), true, at(0));
    const times = [1, 2, 3, 4].map(() => {
      const ms = nextAttemptMs(attempts, LIMITS);
      failAttempt(attempts, send(attempts, ms), false, at(ms + 10));
      return ms;
    });
    expect(times).toEqual([1_500, 1_510, 1_620, 1_830]);
  });

  it('closes the oldest request without text when there are more than five', () => {
    const attempts = new Attempts(at(0));
    keepAttempt(attempts, send(attempts, 0), true, at(0));
    const second = send(attempts, 1);
    for (const ms of [2, 3, 4]) send(attempts, ms);
    expect(addAttempt(attempts, { stage: 'sent', latestMs: at(5) })).toEqual([second]);
  });

  it('limits the extra requests of all answers together', () => {
    const extra = noExtraRequests(at(0));
    const taken = (ms: number): number => {
      let count = 0;
      while (takeExtraRequest(extra, 20, at(ms))) count++;
      return count;
    };
    expect([0, 0, 15_000, 60_000].map(taken)).toEqual([50, 0, 25, 50]);
  });

  it('continues immediately after a broken stream, and pauses after rejected requests', () => {
    const attempts = new Attempts(at(0));
    const stream = send(attempts, 0);
    keepAttempt(attempts, stream, true, at(500));
    failAttempt(attempts, stream, true, at(1_000));
    expect(attempts.crashes).toBe(0);
    const pauses = [1, 2, 3, 4, 5, 6, 7, 8, 9].map(() => {
      const fromMs = nextAttemptMs(attempts, LIMITS);
      failAttempt(attempts, send(attempts, fromMs), false, fromMs);
      return nextAttemptMs(attempts, LIMITS) - fromMs;
    });
    expect(pauses).toEqual([0, 100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000]);
  });

  it('gives up after four crashes, or after a minute without a working engine', () => {
    const attempts = new Attempts(at(0));
    for (let crash = 1; crash <= 4; crash++) {
      expect(isHopeless(attempts, true, at(0))).toBe(false);
      failAttempt(attempts, send(attempts, 0), true, at(0));
    }
    expect(isHopeless(attempts, true, at(0))).toBe(true);
    const others = new Attempts(at(0));
    expect([59_999, 60_000].map((ms) => isHopeless(others, true, at(ms)))).toEqual([false, true]);
    // An answer that other engines rejected waits a minute for a request without a response.
    send(others, 0);
    expect([59_999, 60_000].map((ms) => isHopeless(others, false, at(ms)))).toEqual([false, true]);
  });
});
