import { startDrain } from '@synkti/core/drain/drain';
import { beginStep, endStep } from '@synkti/core/drain/steps';
import type { NodeState } from '@synkti/core/node/state';
import { at, policyOf } from '@synkti/core/test/fixtures';
import { describe, expect, it } from 'vitest';
import { monitoringSamples } from '../../monitoring/monitoring-metrics.ts';

const ctx = at(0);
const drain = startDrain(
  {
    instanceId: 'i-0aaaaaaaaaaaaaaaa',
    slotLaunch: { slot: 0, generation: 1, attempt: 0 },
    cause: 'interruption',
    detectedMs: ctx.wallMs,
    deadlineMs: (ctx.wallMs + 118_500) as typeof ctx.wallMs,
    policy: policyOf({}),
    stopTimeoutMs: 100,
  },
  ctx,
);
const later = (ms: number) => (ctx.wallMs + ms) as typeof ctx.wallMs;
const drainSteps = endStep(
  endStep(beginStep(drain.drainSteps, 'stop', later(20_000), 1_000), 'stop', later(20_500), 'done'),
  'deregister',
  later(300),
  'done',
);

/** The parts of the state that the metrics use. */
const state = (change: Partial<NodeState>): NodeState =>
  ({
    interruption: { interruption: null },
    drain: null,
    vacancies: new Map(),
    partition: { isolatedSinceMs: null, detected: false },
    counters: { replacementsLaunched: 0 },
    ...change,
  }) as unknown as NodeState;

describe('signals', () => {
  it('include the metrics of a drain as soon as they are known', () => {
    const shown = numbers(state({ drain: { ...drain, drainSteps } }));
    expect(shown).toMatchObject({
      detection_delay_milliseconds: 1_500,
      deregistration_time_milliseconds: 300,
      drain_time_milliseconds: 20_500,
      drain_timeouts_total: 0,
      dropped_requests_total: 0,
    });
    expect(numbers(state({ drain: { ...drain, drainSteps: { ...drainSteps, requestsLost: 5 } } }))).toMatchObject({
      dropped_requests_total: 5,
    });
    expect(shown).not.toHaveProperty('replacement_launch_time_milliseconds');
  });

  it('count only failed launches, by class', () => {
    const shown = numbers(state({}), {
      'launch capacity': 3,
      'launch mismatch': 1,
      'launch ok': 5,
      'putObject throttle': 9,
    });
    expect(shown).toMatchObject({ insufficient_capacity_total: 3, other_error_total: 1, throttled_total: 0 });
  });
});

function numbers(of: NodeState, calls: Readonly<Record<string, number>> = {}): Record<string, number | undefined> {
  return Object.fromEntries(monitoringSamples(of, calls).map((sample) => [sample.name, sample.values['']]));
}
