import { conclusionText } from '@synkti/cli/test/internals';
import { expect, it } from 'vitest';
import { resolveOptions } from '../src/campaign/options.ts';
import { simulate } from '../src/campaign/simulate.ts';
import { conclusionOf, sweepConclusionOf } from '../src/report/conclusion.ts';
import { reportHtml } from '../src/report/html.ts';
import { guideOf, ownRowOf } from '../src/report/policies.ts';
import { parseGrid } from '../src/sweep/grid.ts';
import { heatMapHtml } from '../src/sweep/heat-map.ts';
import { memoryStore, sweep } from '../src/sweep/sweep.ts';

const small = { tasks: 8, runs: 4, duration: 12, maxHours: 3 };

it("names Synkti's row with its figures, and the options that select the others", async () => {
  const report = await simulate({
    ...small,
    base: 3,
    policies: ['ondemand', 'greedy-optimal', 'greedy', 'base', 'base-naive'],
  });
  const text = conclusionText(conclusionOf(report)).replaceAll(/\s+/g, ' ');
  expect(text).toContain('so Synkti behaves like greedy-optimal.');
  expect(text).toContain(
    `${report.policies[1]?.savedPercent.mean.toFixed(1)}% less than ondemand, and completes 8 of 8 tasks`,
  );
  expect(text).toContain('The difference in cost between greedy-optimal and greedy is within the noise');
  expect(text).toContain('base capacity.onDemandBase: 3 Only in the simulator: base-naive.');
  expect(reportHtml(report, '')).toMatch(/behaves like greedy-optimal.*greedy-optimal \(Synkti\).*onDemandBase: 3/s);
});

it('names the flag that does what ondemand-fallback does', () => {
  const options = resolveOptions({ onDemandAfter: 3 });
  expect(guideOf('ondemand-fallback-optimal', options)?.option).toBe('synkti run --on-demand-after 3');
});

it('says so if another policy is cheaper', async () => {
  const report = await simulate({
    workload: 'scaling',
    load: 'spike',
    runs: 2,
    market: 'constant',
    preemptionRate: 0,
    policies: ['synkti-30', 'synkti-75'],
  });
  expect(conclusionOf(report).sentences.join(' ')).toMatch(
    /The cheapest policy, synkti-75, costs \$[\d.]+ less than synkti-30, and drops/,
  );
});

it('claims no row that was not simulated', async () => {
  const report = await simulate({ ...small, policies: ['ondemand', 'greedy-naive'] });
  expect(conclusionOf(report)).toMatchObject({
    own: null,
    sentences: [expect.stringContaining('add the policy synkti')],
  });
  expect(ownRowOf(['greedy-optimal', 'base-optimal'], { ...resolveOptions({}), traces: ['one'] })).toBeNull();
});

it('calls no policy the cheapest if the table has a cheaper one, and says what the baseline delivers', async () => {
  const report = await simulate({ workload: 'service', zones: 3, replicas: 6, duration: 6, runs: 3 });
  const [cheapest] = report.policies.toSorted((a, b) => b.savedPercent.mean - a.savedPercent.mean);
  const text = conclusionOf(report).sentences.join(' ');
  expect(text).toContain(cheapest?.policy === 'synkti' ? 'No other policy' : `cheapest policy, ${cheapest?.policy},`);
  expect(text).toMatch(/The baseline, ondemand, costs \S+ more than synkti, and has all replicas 100% of the time/);
});

it.each(['tasks', 'service', 'scaling'] as const)('explains each default policy for %s', (workload) => {
  const options = resolveOptions({ workload });
  expect(options.policies.filter((policy) => guideOf(policy, options) === null)).toEqual([]);
  expect(ownRowOf(options.policies, options)).not.toBeNull();
});

it('names the best and the worst scenario of a sweep, and the axis that matters', async () => {
  const axis = (name: string, key: string, ...values: number[]) => ({
    name,
    values: values.map((value) => ({ label: `<${value}`, set: { [key]: value } })),
  });
  const base = { ...small, runs: 1, policies: ['ondemand', 'greedy'] };
  const grid = parseGrid(
    JSON.stringify({ base, axes: [axis('boot', 'bootSeconds', 30, 31), axis('price', 'spotPrice', 0.8, 0.1)] }),
    'grid',
  );
  const results = await sweep(grid, memoryStore(), { jobs: 1 });
  expect(sweepConclusionOf(grid, results).sentences.join(' ')).toMatch(
    /At best.*price <0\.1.*At worst.*price <0\.8.*The axis "price"/,
  );
  expect(heatMapHtml(grid, results, 4)).toContain('price &lt;0.1');
  expect(sweepConclusionOf(grid, []).sentences).toEqual([]);
});
