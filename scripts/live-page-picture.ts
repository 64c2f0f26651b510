/**
 * Writes docs/images/live-page.webp, the picture in docs/rehearsal.md: a rehearsal in which EC2 interrupts three nodes.
 * Run it after `npm run build` with `node scripts/live-page-picture.ts`. It needs Chromium.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { IMAGES, withRehearsalPage } from './rehearsal-page.ts';

const SIZE = { width: 1280, height: 600 };
/** Traffic before, between, and after the interruptions. */
const CALM_MS = 10_000;

await withRehearsalPage([], SIZE, async (page) => {
  await page.locator('#tour:enabled').waitFor();
  for (const [i, slot] of [1, 3, 0].entries()) {
    await page.waitForTimeout(CALM_MS);
    await page.getByRole('button', { name: new RegExp(`^Slot ${slot}: serving`) }).press('i');
    await page.locator('#incidents .over').nth(i).waitFor();
  }
  // Messages of the page disappear.
  await page.waitForTimeout(CALM_MS);
  const result = await page.locator('#axis-title').textContent();
  if (!result?.includes(', 0 of ')) throw new Error(`${result}. Run the script on an idle machine.`);
  const session = await page.context().newCDPSession(page);
  const { cssContentSize } = await session.send('Page.getLayoutMetrics');
  const clip = { ...cssContentSize, scale: 1 };
  const options = { format: 'webp', quality: 80, captureBeyondViewport: true, clip } as const;
  const { data } = await session.send('Page.captureScreenshot', options);
  const picture = Buffer.from(data, 'base64');
  writeFileSync(join(IMAGES, 'live-page.webp'), picture);
  process.stdout.write(`${result}: ${Math.ceil(picture.length / 1_024)} KiB\n`);
});
