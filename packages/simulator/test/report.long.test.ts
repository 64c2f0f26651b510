import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { launchBrowser } from '@synkti/testing/browser';
import { BROWSER } from '@synkti/testing/programs';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { chartsOf } from '../src/report/charts.ts';
import { kinds, render } from './reports.ts';

describe.skipIf(BROWSER === null)('report in a browser', { tags: 'browser' }, () => {
  let folder = '';
  let browser: Browser;
  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'synkti-report-'));
    browser = await launchBrowser();
  });
  afterAll(async () => {
    await browser.close();
    rmSync(folder, { recursive: true });
  });

  const screens = [
    [390, 'dark'],
    [1200, 'light'],
  ] as const;
  const pages = [
    ['tasks', 0],
    ['service', 2],
    ['job', 1],
  ] as const;
  it.each(pages)(
    'draws all charts of %s, on a phone and a desk, in dark and light, without an error',
    async (name, kind) => {
      const { report, html } = await render(kinds[kind] ?? {});
      const file = join(folder, `${name}.html`);
      writeFileSync(file, html);
      for (const [width, colorScheme] of screens) {
        const page = await browser.newPage({ viewport: { width, height: 800 }, colorScheme });
        const errors: string[] = [];
        page.on('pageerror', (error) => errors.push(String(error)));
        page.on('request', (request) => {
          if (!/^(file|data|blob):/.test(request.url())) errors.push(`asked for ${request.url()}`);
        });
        await page.goto(`file://${file}`);
        await page.waitForSelector('html[data-drawn]');
        expect(await page.locator('.js-plotly-plot .main-svg').count()).toBeGreaterThanOrEqual(chartsOf(report).length);
        expect(await page.evaluate('document.documentElement.scrollWidth - innerWidth')).toBeLessThanOrEqual(0);
        const background = await page.evaluate('getComputedStyle(document.body).backgroundColor');
        expect(background).toBe(colorScheme === 'dark' ? 'rgb(13, 17, 23)' : 'rgb(255, 255, 255)');
        const buttons = await page.locator('.modebar-btn').evaluateAll((all) => all.map((one) => one.outerHTML));
        expect(buttons.length > 0).toBe(width > 600);
        expect(buttons.filter((one) => /data-title="[^"]*(cloud|share|upload)/i.test(one))).toEqual([]);
        await page.evaluate(`Plotly.Fx.hover('reliability', [{ curveNumber: 0, pointNumber: 0 }])`);
        const hover = await page.locator('#reliability .hovertext .nums').textContent();
        expect(hover).toMatch(/^\([\d,]+\.\d\d( ± [\d,]+\.\d\d)?, [\d,]+\.\d{2,4}( ± [\d,]+\.\d{2,4})?\)$/);
        expect(errors).toEqual([]);
        await page.close();
      }
    },
  );
});
