/**
 * Writes docs/images/simulation-*.webp: three charts from the report of `synkti simulate`, with their titles and notes.
 * Run it after `npm run build` with `node scripts/simulation-pictures.ts`. It needs Chromium.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { launchBrowser } from '@synkti/testing/browser';
import type { Page } from 'playwright-core';
import { IMAGES } from './rehearsal-page.ts';

/** The IDs of the charts in packages/simulator/src/report. */
const CHARTS = ['cost', 'migration', 'prices'];
/** The window is higher than the page, so that no chart has to be scrolled into view. */
const SIZE = { width: 880, height: 6_000 };
const MARGIN = 4;

async function pictureOf(page: Page, chart: string): Promise<Buffer> {
  const box = await page.locator(`section:has(#${chart})`).boundingBox();
  if (box === null) throw new Error(`The report has no chart "${chart}".`);
  const { x, y, width, height } = box;
  const clip = { x: x - MARGIN, y: y - MARGIN, width: width + 2 * MARGIN, height: height + 2 * MARGIN, scale: 1.5 };
  // Playwright's own screenshots cannot be WebP, which is much smaller than PNG.
  const session = await page.context().newCDPSession(page);
  const { data } = await session.send('Page.captureScreenshot', { format: 'webp', quality: 80, clip });
  return Buffer.from(data, 'base64');
}

const folder = mkdtempSync(join(tmpdir(), 'synkti-picture-'));
const browser = await launchBrowser();
try {
  const report = join(folder, 'report.html');
  execFileSync(process.execPath, [join(import.meta.dirname, '../dist/synkti.mjs'), 'simulate', '--report', report]);
  const page = await browser.newPage({ viewport: SIZE, colorScheme: 'light' });
  await page.goto(pathToFileURL(report).href);
  await page.locator('html[data-drawn]').waitFor();
  for (const chart of CHARTS) {
    const name = `simulation-${chart}.webp`;
    const picture = await pictureOf(page, chart);
    writeFileSync(join(IMAGES, name), picture);
    process.stdout.write(`${name}: ${Math.ceil(picture.length / 1_024)} KiB\n`);
  }
} finally {
  await browser.close();
  rmSync(folder, { recursive: true });
}
