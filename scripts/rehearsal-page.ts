/** Runs a rehearsal of the built command line, and shows its live page in Chromium, for the pictures of the manual. */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { launchBrowser } from '@synkti/testing/browser';
import type { Page, ViewportSize } from 'playwright-core';

const ROOT = join(import.meta.dirname, '..');
export const IMAGES = join(ROOT, 'docs/images');

export async function withRehearsalPage(
  flags: readonly string[],
  viewport: ViewportSize,
  use: (page: Page) => Promise<void>,
): Promise<void> {
  const args = [join(ROOT, 'dist/synkti.mjs'), 'rehearse', '--ui', '--keep', ...flags];
  const rehearsal = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  const ended = new Promise<void>((resolve) => rehearsal.once('close', () => resolve()));
  const url = await new Promise<string>((resolve, reject) => {
    let text = '';
    rehearsal.stdout.on('data', (chunk) => {
      text += chunk;
      const found = /http:\/\/\S+#\S+(?=\s)/.exec(text)?.[0];
      if (found !== undefined) resolve(found);
    });
    void ended.then(() => reject(new Error(`The rehearsal has ended:\n${text}`)));
  });
  const browser = await launchBrowser();
  try {
    const page = await browser.newPage({ viewport, deviceScaleFactor: 1.5, reducedMotion: 'reduce' });
    page.setDefaultTimeout(180_000);
    await page.goto(url);
    await use(page);
  } finally {
    await browser.close();
    rehearsal.kill('SIGINT');
    await ended;
  }
}
