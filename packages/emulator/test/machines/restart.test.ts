import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { afterExit, DEFAULT_RESTARTS } from '../../src/machines/restart.ts';

const policy = { restartAfterMs: 100, startLimitBurst: 3, startLimitIntervalMs: 1000, finalExitCodes: [77] };
const crash = { exitCode: 1, signal: null };

describe('restart rules', () => {
  it('do not restart after a clean exit', () => {
    for (const end of [
      { exitCode: 0, signal: null },
      { exitCode: null, signal: 'SIGTERM' },
      { exitCode: null, signal: 'SIGINT' },
    ]) {
      expect(afterExit(policy, [0], end, 10)).toEqual({ restart: false, reason: 'clean-exit' });
    }
  });

  it('restart after a crash, a kill, or a failed start', () => {
    for (const end of [crash, { exitCode: null, signal: 'SIGKILL' }, { exitCode: null, signal: null }]) {
      expect(afterExit(policy, [0], end, 10)).toEqual({ restart: true, afterMs: 100 });
    }
  });

  it('do not restart after a final exit code', () => {
    expect(afterExit(policy, [0], { exitCode: 77, signal: null }, 10)).toEqual({
      restart: false,
      reason: 'final-code',
    });
  });

  it('stop after too many starts within the interval', () => {
    expect(afterExit(policy, [0, 10, 20], crash, 30)).toEqual({ restart: false, reason: 'start-limit' });
    expect(afterExit(policy, [0, 10, 20], crash, 1005)).toEqual({ restart: true, afterMs: 100 });
  });

  it('never allow more starts within an interval than the burst', () => {
    fc.assert(
      fc.property(fc.array(fc.nat(400), { maxLength: 60 }), (livesMs) => {
        let nowMs = 0;
        const starts = [0];
        for (const life of livesMs) {
          nowMs += life;
          const next = afterExit(policy, starts, crash, nowMs);
          if (!next.restart) break;
          nowMs += next.afterMs;
          starts.push(nowMs);
        }
        for (const start of starts) {
          const within = starts.filter(
            (at) => at >= start && at < start + policy.startLimitIntervalMs - policy.restartAfterMs,
          );
          expect(within.length).toBeLessThanOrEqual(policy.startLimitBurst);
        }
      }),
    );
  });

  it('allow a program to apply its own limit first (5 starts in 5 minutes)', () => {
    expect(DEFAULT_RESTARTS.startLimitBurst).toBeGreaterThan(5);
  });
});
