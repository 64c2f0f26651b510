import { describe, expect, it } from 'vitest';
import type { SimulateOptions } from '../src/campaign/options.ts';
import { simulate } from '../src/campaign/simulate.ts';
import { parseTrace } from '../src/market/trace.ts';
import { chartsOf } from '../src/report/charts.ts';
import { data, kinds, plotly, render, trace } from './reports.ts';

describe('report', () => {
  it('contains seed, version, and parameters, and makes no network requests', async () => {
    const { html } = await render({ ...kinds[0], seed: 4711 });
    const own = html.replace(plotly.replaceAll('</script', '<\\/script'), '');
    expect(own).toContain('Seed 4711');
    expect(own).toContain('Synkti 0.12.0');
    expect(own).toContain('&quot;preemptionRate&quot;: 0.3');
    expect(own).not.toMatch(/(src|href)="(?!data:)/);
    expect(own).not.toContain('http');
  });

  it('uses symbols, patterns, or dashes in addition to color', async () => {
    const { report } = await render(kinds[0] ?? {});
    const scatter = chartsOf(report).find((chart) => chart.id === 'reliability');
    const symbols = (scatter?.data ?? []).map((series) => Reflect.get(Reflect.get(series, 'marker'), 'symbol'));
    expect(new Set(symbols).size).toBe(symbols.length);
    const money = chartsOf(report).find((chart) => chart.id === 'money');
    const patterns = (money?.data ?? []).map((series) => JSON.stringify(Reflect.get(series, 'marker').pattern));
    expect(new Set(patterns).size).toBe(patterns.length);
  });

  describe('the chart of prices', () => {
    /** With one run, the report's mean is the number of interruptions in the run that the chart shows. */
    async function pricesOf(options: Partial<SimulateOptions>) {
      const report = await simulate({ ...kinds[0], ...options, runs: 1, withTimeline: true });
      const chart = chartsOf(report).find(({ id }) => id === 'prices');
      const series = (chart?.data ?? []) as { name: string; x: number[]; y: number[]; text: string[] }[];
      return { report, note: chart?.note, series, crosses: series.find(({ name }) => name === 'interrupted') };
    }

    it.each<[string, string, Partial<SimulateOptions>]>([
      ['the defaults', 'synkti', {}],
      ['other policies', 'base-naive', { policies: ['ondemand', 'base-naive'], base: 1, tasks: 100 }],
      ['more pools than lines', 'synkti', { zones: 3, types: 3 }],
      ['a recorded market', 'synkti', { traces: [trace('one')] }],
    ])('accounts for each interruption with %s', async (_, policy, options) => {
      const { report, note, series, crosses } = await pricesOf(options);
      const all = report.policies.find((one) => one.policy === policy)?.metrics.interruptions?.mean ?? 0;
      const marked = crosses?.text.reduce((sum, text) => sum + Number.parseInt(text, 10), 0) ?? 0;
      expect(marked).toBeGreaterThan(1);
      expect(note).toContain(`${marked} interruptions of ${policy}`);
      expect(marked + Number(/It had (\d+) more/.exec(note ?? '')?.[1] ?? 0)).toBe(all);
      const prices = series.filter((one) => one !== crosses && !('yaxis' in one));
      const isOnLine = (hours: number, i: number) => prices.some(({ x, y }) => y[x.indexOf(hours)] === crosses?.y[i]);
      expect(crosses?.x.every(isOnLine)).toBe(true);
    });

    it('has no crosses without interruptions', async () => {
      const { note, crosses } = await pricesOf({ preemptionRate: 0 });
      expect([note, crosses]).toEqual(['First run.', undefined]);
    });
  });

  it('escapes external text', async () => {
    const evil = parseTrace('</script><b>', JSON.stringify({ metadata: { gap_seconds: 600 }, data }));
    const { html } = await render({ ...kinds[1], traces: [evil, trace('two')] });
    expect(html.replaceAll(plotly, '')).not.toContain('</script><b>');
  });
});
