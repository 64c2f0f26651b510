import { arrayMemberSpec, arrayParts } from '@synkti/core/tasks/queue/arrays/arrays';
import { liveLogKey } from '@synkti/core/tasks/queue/keys';
import { liveLogHeader } from '@synkti/core/tasks/queue/reports/live-log';
import { attemptOf, FakeQueue, leaseOf } from '@synkti/jobs/test/tasks/fake-queue';
import { launchBrowser } from '@synkti/testing/browser';
import { BROWSER } from '@synkti/testing/programs';
import type { Browser, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { openPageServer, type PageServer } from '../src/server.ts';
import { ClusterHistory } from '../src/source/history.ts';
import { ago, archive, BATCH_CLUSTER, openBoard, putCurves, pythonTask, researchQueue } from './task-scene.ts';
import { around, pictureIn } from './ui-scene.ts';

describe.skipIf(BROWSER === null)('the tasks on the live page', { tags: 'browser' }, () => {
  let browser: Browser;
  let page: Page;
  let server: PageServer | null = null;
  const faults: string[] = [];
  beforeAll(async () => {
    browser = await launchBrowser();
    page = await (await browser.newContext()).newPage();
    page.on('pageerror', (error) => faults.push(String(error)));
    page.on('console', (message) => message.type() === 'error' && faults.push(message.text()));
  });
  afterAll(() => browser.close());
  afterEach(async () => {
    const found = faults.splice(0);
    await page.goto('about:blank');
    await server?.close();
    expect(found).toEqual([]);
  });

  /** Returns a function that shows the changes of the queue. */
  async function open(queue: FakeQueue, width = 1280): Promise<() => Promise<void>> {
    const { board, parts, poll } = await openBoard(queue);
    const history = new ClusterHistory(BATCH_CLUSTER, new Map());
    server = await openPageServer({ first: pictureIn(history, parts), tasks: { answers: board, flags: around.flags } });
    await page.setViewportSize({ width, height: 800 });
    await page.goto(server.url);
    await page.waitForSelector('#task-rows tr');
    return async () => server?.show(pictureIn(history, await poll()));
  }
  const names = () => page.locator('#task-rows b').allTextContents();
  const focused = () => page.locator(':focus').textContent();
  const overflow = () => page.evaluate('document.documentElement.scrollWidth - innerWidth');

  it('leads from the table to the log of a failed task with the keyboard, and back', async () => {
    const queue = researchQueue();
    const update = await open(queue);
    expect(await page.locator('section').first().locator('h2').first().textContent()).toBe('5 of 11 tasks done');
    expect(await names()).toEqual(['train', 'sweep', 'evaluate', 'prepare']);
    await page.locator('#search').press('Tab');
    for (const key of ['ArrowDown', 'Enter']) await page.keyboard.press(key);
    await page.waitForSelector('#task-rows .member');
    for (const key of ['ArrowDown', 'Enter']) await page.keyboard.press(key);
    await page.locator('#output-text', { hasText: 'ValueError: loss is NaN' }).waitFor();
    expect(await focused()).toBe('sweep-2');
    expect(await page.locator('#task-commands code').last().textContent()).toBe(
      'synkti tasks retry sweep-2 --cluster web --region us-east-1',
    );
    await page.keyboard.press('Escape');
    expect(await focused()).toBe('sweep-2');

    queue.submit(pythonTask('sweep-2', { run: 2 }));
    await update();
    await page.locator('#task-rows .member', { hasText: 'run 2' }).waitFor();
    expect(await focused()).toBe('sweep-2 run 2');
  });

  it.each([1280, 360])('draws the curves of a sweep, and offers to cancel the picked task at %i px', async (width) => {
    const queue = researchQueue();
    const odd = [0, -1, 1e308, -1e308, 5e-324, Number.NaN];
    putCurves(
      queue,
      'sweep-5',
      1,
      odd.map((loss) => ({ loss, '<img src=x>': 1e300, zero: 0 })),
    );
    putCurves(queue, 'sweep-2', 1, [{ loss: 2, none: Number.NaN }]);
    const update = await open(queue, width);
    await page.getByRole('link', { name: 'Curves' }).click();
    await page.waitForSelector('canvas');
    expect(await page.locator('#charts b').allTextContents()).toEqual(['loss', 'none', '<img src=x>', 'zero']);
    await page.locator('#runs button', { hasText: 'loss=NaN' }).click();
    queue.nowMs += 2_000;
    putCurves(queue, 'sweep-5', 1, [{ loss: 3 }, { loss: 0.123456789 }]);
    await update();
    const chart = page.getByRole('img', { name: 'loss: sweep-2 ends at 2, sweep-5 ends at 0.123456789' });
    const box = await chart.boundingBox();
    await chart.hover({ position: { x: (box?.width ?? 0) - 40, y: 170 } });
    expect(await page.locator('#charts .point').first().textContent()).toBe('sweep-5: 0.123456789 at step 1');
    expect(await page.locator('#run-commands code').last().textContent()).toMatch(/^synkti tasks cancel sweep-5 /);
    expect(await overflow()).toBeLessThanOrEqual(0);
  });

  it.each([1280, 360])('sorts a sweep by a field of its results at %i px', async (width) => {
    await open(researchQueue(), width);
    const members = async () => (await page.locator('.member b').allTextContents()).slice(0, 4).join(' ');
    await page.getByRole('button', { name: 'sweep' }).click();
    const heading = page.getByRole('button', { name: 'loss', exact: true });
    await heading.click();
    await expect.poll(members).toBe('sweep-3 sweep-4 sweep-1 sweep-0');
    expect(await page.locator('.member').nth(1).locator('.result, .duration').allTextContents()).toEqual([
      '0.312346',
      '0.94',
      '8m',
    ]);
    expect(await overflow()).toBeLessThanOrEqual(0);
    if (width === 360) {
      expect((await heading.boundingBox())?.height).toBeGreaterThanOrEqual(44);
      const sizes = `[...document.querySelectorAll('body *')].filter((one) => one.checkVisibility())
        .map((one) => parseFloat(getComputedStyle(one).fontSize))`;
      expect(await page.evaluate(`Math.min(...${sizes})`)).toBeGreaterThanOrEqual(12);
    }
    await page.keyboard.press('Enter');
    await expect.poll(members).toBe('sweep-0 sweep-1 sweep-4 sweep-3');
    expect(await page.locator('[aria-sort=descending]').textContent()).toBe('loss');
    await heading.click();
    await expect.poll(members).toBe('sweep-2 sweep-5 sweep-6 sweep-7');
    for (const key of ['ArrowDown', 'ArrowUp', 'ArrowRight']) await page.keyboard.press(key);
    expect(await focused()).toBe('State');
  });

  it('gives a task a URL that works in the history, after a reload, and in another tab', async () => {
    await open(researchQueue());
    await page.getByRole('button', { name: 'train' }).click();
    const url = page.url();
    expect(new URL(url).hash).toBe('#task=train');
    await page.goBack();
    await page.waitForSelector('#task-table');
    await page.goForward();
    await page.reload();
    await page.getByText('Log of execution 3').waitFor();
    const tab = await page.context().newPage();
    await tab.goto(url.replace('train', 'sweep-4'));
    await tab.locator('#task-facts', { hasText: 'loss=0.312346 eval.accuracy=0.94' }).waitFor();
    await tab.close();
  });

  it('keeps the view and the token through the link to the nodes and a reload', async () => {
    await open(researchQueue());
    await page.getByRole('button', { name: 'sweep' }).click();
    const heading = page.getByRole('button', { name: 'loss', exact: true });
    for (const _direction of ['ascending', 'descending']) await heading.click();
    await page.getByRole('button', { name: '5 done' }).click();
    await page.locator('#search').fill('SEED=2');
    const view = ['sweep', 'sweep-1', 'sweep-3'];
    await expect.poll(names).toEqual(view);
    await page.locator('#skip').press('Enter');
    expect(await page.evaluate('document.activeElement.id')).toBe('nodes');
    expect(new URL(page.url()).hash).toBe('#state=done&search=SEED%3D2&sort=-result.loss&unfold=sweep%3A25');
    await page.reload();
    await expect.poll(names).toEqual(view);
    expect(await page.locator('#search').inputValue()).toBe('SEED=2');

    await page.getByRole('button', { name: 'sweep 8 tasks' }).click();
    await expect.poll(names).toEqual(['sweep']);
    await page.locator('#search').fill('SEED=1');
    await expect.poll(names).toEqual(['sweep', 'sweep-0', 'sweep-4']);
    await page.goto(new URL('#nodes', page.url()).href);
    await page.reload();
    await expect.poll(names).toEqual(['train', 'sweep', 'evaluate', 'prepare']);
  });

  it('updates more tabs than the browser has connections, also after the newest has closed', async () => {
    const queue = researchQueue();
    const update = await open(queue);
    const tabs: Page[] = [];
    for (let index = 0; index < 6; index++) {
      const tab = await page.context().newPage();
      await tab.goto(new URL(`#task=sweep-${index}`, page.url()).href);
      await tab.waitForSelector('#task-facts dd');
      tabs.push(tab);
    }
    await tabs.pop()?.close();
    queue.submit(pythonTask('sweep-2', { run: 2 }));
    await update();
    await page.getByRole('button', { name: '4 waiting' }).waitFor();
    await tabs[2]?.locator('#task-name', { hasText: 'run 2' }).waitFor();
    await server?.close('It has stopped.');
    for (const tab of [page, ...tabs]) await tab.getByRole('alert').getByText('It has stopped.').waitFor();
    for (const tab of tabs) await tab.close();
  });

  it('shows the reason beside a long name and many results', async () => {
    const queue = researchQueue();
    const spec = pythonTask(`fine-tune-${'llama-'.repeat(6)}lora`);
    const fields = ['validation_loss', 'validation_accuracy', 'tokens_per_second', 'learning_rate'];
    const tail = `${JSON.stringify(Object.fromEntries(fields.map((name) => [name, 0.123456])))}\n`;
    archive(queue, [{ spec, lease: leaseOf(spec, 'done', { tail }) }]);
    await open(queue);
    await page.getByRole('button', { name: 'sweep' }).click();
    const reason = await page.locator('.member .reason', { hasText: 'loss is NaN' }).boundingBox();
    expect(await page.locator('th.result').count()).toBe(6);
    expect(reason && reason.x + reason.width).toBeLessThanOrEqual(1280);
  });

  it('keeps a selection in a log that grows and loses its first lines', async () => {
    const queue = researchQueue();
    const write = (from: number, to: number): void => {
      const text = Array.from({ length: to - from }, (_, i) => `step ${from + i}\n`).join('');
      queue.put(liveLogKey(pythonTask('train'), 3), liveLogHeader({ part: 0, endByte: text.length }) + text);
      queue.nowMs += 1_000;
    };
    write(100, 400);
    const update = await open(queue);
    await page.getByRole('button', { name: 'train' }).click();
    await page.locator('#output-text', { hasText: 'step 399' }).waitFor();
    await page.evaluate(`{ const log = document.querySelector('#output-text').firstChild;
      getSelection().setBaseAndExtent(log, log.length - 8, log, log.length); }`);
    write(110, 410);
    await update();
    await page.locator('#output-text', { hasText: /^step 110\n.*step 409$/s }).waitFor();
    expect(await page.evaluate('String(getSelection())')).toBe('step 399');
  });

  it.each([1280, 360])('draws the executions of a task on one time axis at %i px', async (width) => {
    await open(researchQueue(), width);
    expect(await overflow()).toBeLessThanOrEqual(0);
    await page.getByRole('button', { name: 'train' }).click();
    const lane = page.getByRole('button', {
      name: /^Execution 2 .* Node lost after 36m 3 checkpoints to 60%, 6m lost$/,
    });
    await lane.click();
    await page.getByText('Log of execution 2').waitFor();
    const axis = await page.locator('#task-grid').boundingBox();
    const lost = await lane.locator('.redone').boundingBox();
    const minutes = (pixels = 0): number => Math.round((110 * pixels) / (axis?.width ?? 1));
    expect([minutes((lost?.x ?? 0) - (axis?.x ?? 0)), minutes(lost?.width)]).toEqual([73, 6]);
    expect(await page.locator('#executions .saved').count()).toBe(10);
    expect(await overflow()).toBeLessThanOrEqual(0);
  });

  it('shows few rows of 10,000 tasks, and finds one by its value', async () => {
    const queue = new FakeQueue();
    const indexes = [...Array(10_000).keys()];
    const hundred = indexes.slice(0, 100).map(String);
    const task = pythonTask('grid', { each: { X: hundred, Y: hundred } });
    for (const [key, part] of arrayParts(task, indexes)) queue.put(key, JSON.stringify(part));
    await open(queue);
    await page.getByRole('button', { name: 'grid 10,000 tasks' }).click();
    await page.getByRole('button', { name: 'Show more (9,975 left)' }).click();
    await page.getByRole('button', { name: 'Show more (9,875 left)' }).waitFor();
    await page.locator('#search').fill('X=42 Y=17');
    await page.getByText('X=42 Y=17').waitFor();
    expect(await names()).toEqual(['grid', 'grid-4217']);
  });

  it('shows markup in values, commands, and logs as text', async () => {
    const queue = new FakeQueue();
    const markup = `<img/src=x/onerror=alert(1)>${'w'.repeat(90)}`;
    const task = pythonTask('odd', { each: { X: [markup] }, work: { kind: 'process', command: [markup] } });
    const spec = arrayMemberSpec({ task }, 'odd-0', '');
    const attempts = [attemptOf(1, { end: 'failed', endedMs: ago(1), exitCode: 1, saveProblem: markup })];
    archive(queue, [{ spec, lease: leaseOf(spec, 'failed', { attempts, tail: markup }) }]);
    await open(queue, 360);
    await page.getByRole('button', { name: 'odd 1 task' }).click();
    await page.waitForSelector('#task-rows .member');
    expect(await overflow()).toBeLessThanOrEqual(0);
    await page.getByRole('button', { name: 'odd-0' }).click();
    await page.waitForSelector('#output-text');
    for (const part of ['.member .values', '#task-reason', '#task-notes', '#output-text', '#task-facts']) {
      expect(await page.locator(part).textContent()).toContain(markup);
    }
    expect(await page.locator('img').count()).toBe(0);
    expect(await overflow()).toBeLessThanOrEqual(0);
  });
});
