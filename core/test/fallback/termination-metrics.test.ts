import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { beginStep, drainMetrics, endStep, startDrainSteps } from '../../drain/steps.ts';
import { parseTerminationMetrics, spotCost } from '../../fallback/termination-metrics.ts';
import { wallMs } from '../../time.ts';

const at = (ms: number) => wallMs(1_700_000_000_000 + ms);
/** Detected two seconds after a notice of 120 s. */
const opened = startDrainSteps(
  'i-0aaaaaaaaaaaaaaaa',
  { slot: 1, generation: 2, attempt: 0 },
  'interruption',
  at(0),
  at(118_000),
);
const drainSteps = endStep(
  endStep(
    endStep(beginStep(opened, 'stop', at(30_000), 20_000), 'deregister', at(400), 'done'),
    'request-replacement',
    at(2_500),
    'done',
  ),
  'stop',
  at(31_000),
  'done',
);

describe('the metrics of a drain', () => {
  it('start when the node detected the notice, and the detection delay starts with the notice', () => {
    expect(drainMetrics(drainSteps)).toEqual({
      detectionMs: 2_000,
      failoverMs: 400,
      replacementMs: 2_500,
      drainMs: 31_000,
      cut: false,
      requestsLost: null,
    });
    expect(drainMetrics({ ...drainSteps, requestsLost: 3 })).toMatchObject({ requestsLost: 3 });
  });

  it('are null for skipped steps and for voluntary drains', () => {
    const skipped = endStep(opened, 'deregister', at(0), 'skipped');
    expect(drainMetrics({ ...skipped, cause: 'update', deadlineMs: null })).toEqual({
      detectionMs: null,
      failoverMs: null,
      replacementMs: null,
      drainMs: null,
      cut: false,
      requestsLost: null,
    });
  });

  it.each(['wait-in-flight', 'stop'] as const)('report that %s ran out of time', (step) => {
    expect(drainMetrics({ ...endStep(opened, step, at(90_000), 'out-of-time'), requestsLost: 2 }).cut).toBe(true);
  });
});

describe('the metrics in a report', () => {
  it('are those of its drain steps', () => {
    const text = JSON.stringify({ format: 1, cluster: 'web', ...drainSteps, replacement: 'i-0bbbbbbbbbbbbbbbb' });
    expect(parseTerminationMetrics(text)).toEqual({
      ...drainMetrics(drainSteps),
      cause: 'interruption',
      withoutNotice: false,
      replacement: 'i-0bbbbbbbbbbbbbbbb',
    });
    expect(parseTerminationMetrics(JSON.stringify({ ...opened, writtenBy: 'fallback' }))).toMatchObject({
      withoutNotice: true,
    });
  });

  it.each(['', '[]', 'null', '{}', '{"cause":7,"detectedMs":1}', '{"cause":"stop","detectedMs":-1}'])(
    'are null for %s',
    (text) => expect(parseTerminationMetrics(text)).toBeNull(),
  );

  it.each([
    [0, 0],
    [7, 7],
    [-1, null],
    [0.5, null],
    ['7', null],
    [2_000_000, null],
    [undefined, null],
  ])('parse %j dropped requests as %j', (requestsLost, counted) => {
    expect(parseTerminationMetrics(JSON.stringify({ ...drainSteps, requestsLost }))?.requestsLost).toBe(counted);
  });

  it('are valid or null for any text', () => {
    fc.assert(
      fc.property(fc.json(), fc.dictionary(fc.constantFrom('stop', 'deregister'), fc.jsonValue()), (text, steps) => {
        parseTerminationMetrics(text);
        const figures = parseTerminationMetrics(
          JSON.stringify({ cause: 'stop', detectedMs: 5, deadlineMs: 'x', steps }),
        );
        for (const ms of [figures?.drainMs, figures?.failoverMs]) {
          expect(ms === null || (ms !== undefined && ms >= 0 && ms <= 86_400_000)).toBe(true);
        }
      }),
      { numRuns: 200 },
    );
  });
});

describe('the cost of spot capacity', () => {
  const pool = (zone: string) => ({ instanceType: 'm7g.large', zone });

  it('is the sum over the nodes', () => {
    const prices = [
      { ...pool('a'), usdPerHour: 0.03 },
      { ...pool('b'), usdPerHour: 0.04 },
    ];
    expect(spotCost([pool('a'), pool('a'), pool('b')], prices)).toBeCloseTo(0.1);
    expect(spotCost([], prices)).toBe(0);
  });

  it('is null when a price is unknown', () => {
    expect(spotCost([pool('a'), pool('b')], [{ ...pool('a'), usdPerHour: 0.03 }])).toBeNull();
  });
});
