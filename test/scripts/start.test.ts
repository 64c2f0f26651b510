import { expect, it } from 'vitest';
import { type StartReport, startSummary } from '../../scripts/start-summary.ts';

const job = (key: string, nodes: string[], steps: [number, number][]) => ({
  key,
  nodes,
  result: 'right',
  resumed: steps.length - 1,
  steps: steps.map(([from, to]) => ({ from, to })),
});

it('draws the steps of each interrupted job, including those that it repeated, on one screen', () => {
  const report = {
    checks: [{ state: 'pass' }, { state: 'skip' }],
    incidents: [{ replacementServingMs: 9_000 }],
    traffic: { sent: 900, failed: 0 },
    tasks: {
      each: [
        job('chain-1.1', ['i-0000000001'], [[0, 300]]),
        job(
          'chain-2.1',
          ['i-aaaaaaaaaa', 'i-bbbbbbbbbb'],
          [
            [0, 100],
            [80, 300],
          ],
        ),
      ],
    },
  };
  const lines = startSummary(report as unknown as StartReport).split('\n');
  expect(lines.slice(1, 8)).toEqual([
    '1 interrupted job continued from a checkpoint on another node.',
    '  chain-2  i-aaaaa ██████████                     steps 1-100, interrupted',
    '           i-bbbbb         ██████████████████████ steps 81-300, done',
    '  2 of 2 jobs have the result of an uninterrupted run.',
    '',
    '0 of 900 requests to the web service failed.',
    '  EC2 took 1 node, and Synkti replaced 1.',
  ]);
  expect(lines.length).toBeLessThan(24);
  expect(Math.max(...lines.map(({ length }) => length))).toBeLessThanOrEqual(80);
});
