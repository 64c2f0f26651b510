/**
 * The live page with 200 nodes in Chromium: time to the first picture, and CPU usage while only traffic changes. Measures the
 * pages of a rehearsal and of a cluster in AWS, which polls every 10 s. Limits: first picture within 1 s on 2 cores, and
 * at most 5% of a core while idle.
 */
import { existsSync } from 'node:fs';
import { performance } from 'node:perf_hooks';
import { ClusterHistory, openPageServer, type PageServer, type Picture } from '@synkti/live-page';
import { madeUp } from '@synkti/live-page/test/made-up';
import { clusterOf, pictureIn } from '@synkti/live-page/test/ui-scene';
import { type Browser, chromium } from 'playwright-core';
import { atMost } from './_limits.ts';

const CHROMIUM = '/usr/bin/chromium';
const NODES = 200;
const OPENINGS = 5;
const IDLE_MS = 15_000;
const TICK_MS = 250;

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

async function firstPictures(browser: Browser, url: string, of = ''): Promise<void> {
  for (let opening = 1; opening <= OPENINGS; opening++) {
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
    await page.goto(url);
    await page.waitForSelector('html[data-drawn]');
    // The second frame starts after the browser drew the first one, with all nodes.
    const drawnMs = await page.evaluate(
      'new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => done(performance.now()))))',
    );
    process.stdout.write(
      `first picture${of}, opening ${opening}: ${Math.round(Number(drawnMs))} ms ${atMost(Number(drawnMs), 1_000)}\n`,
    );
    await page.close();
  }
}

/** CPU time of all browser processes in s. */
async function browserSeconds(browser: Browser): Promise<number> {
  const session = await browser.newBrowserCDPSession();
  const { processInfo } = await session.send('SystemInfo.getProcessInfo');
  await session.detach();
  return processInfo.reduce((sum, { cpuTime }) => sum + cpuTime, 0);
}

/** The changes of a second in a stable cluster: traffic, and the request count of each node. */
function withTraffic(calm: Picture, second: number): Picture {
  const { traffic, axis } = calm.parts;
  if (traffic === null || axis === null) return calm;
  const requests = axis.requests.map((_, i) => 480 + (((i + second) * 7) % 23));
  const nodes = calm.nodes.map((node) => ({ ...node, requests: second * 3 }));
  return {
    ...calm,
    nodes,
    parts: { ...calm.parts, traffic: { ...traffic, sent: second * 500 }, axis: { ...axis, requests } },
  };
}

async function idle(
  browser: Browser,
  server: PageServer,
  name: string,
  at: (second: number) => Picture,
): Promise<void> {
  const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
  await page.goto(server.url);
  await page.waitForSelector('html[data-drawn]');
  server.show(at(0));
  await sleep(2_000);
  const [before, own, startedAt] = [await browserSeconds(browser), process.cpuUsage(), performance.now()];
  for (let tick = 0; performance.now() - startedAt < IDLE_MS; tick++) {
    server.show(at(Math.floor((tick * TICK_MS) / 1_000)));
    await sleep(TICK_MS);
  }
  const seconds = (performance.now() - startedAt) / 1_000;
  const { user, system } = process.cpuUsage(own);
  const share = (spent: number): string =>
    `${((spent * 100) / seconds).toFixed(1)}% ${atMost((spent * 100) / seconds, 5)}`;
  const browserShare = share((await browserSeconds(browser)) - before);
  process.stdout.write(`${name}: share of a core: browser ${browserShare}, server ${share((user + system) / 1e6)}\n`);
  await page.close();
}

/** Each poll creates a view and a picture of all nodes. The server sends the changes. */
async function clusterInAws(browser: Browser): Promise<void> {
  const startMs = Date.now();
  const history = new ClusterHistory(clusterOf(NODES, startMs), new Map());
  const server = await openPageServer({ first: pictureIn(history) });
  let looks = 0;
  try {
    await firstPictures(browser, server.url, ' of a cluster in AWS');
    await idle(browser, server, 'a cluster in AWS, idle, a poll every 10 s', (second) => {
      for (; looks < second / 10; looks++) history.update(clusterOf(NODES, startMs + second * 1_000), new Map());
      return pictureIn(history);
    });
    const began = performance.now();
    for (let i = 0; i < 20; i++) {
      history.update(clusterOf(NODES, startMs + i), new Map());
      server.show(pictureIn(history));
    }
    process.stdout.write(
      `a poll of ${NODES} nodes, without the time for AWS calls: ${Math.round((performance.now() - began) / 20)} ms\n`,
    );
  } finally {
    await server.close();
  }
}

if (existsSync(CHROMIUM)) {
  const troubled = madeUp(NODES, Date.now());
  const nodes = troubled.nodes.map((node) => ({ ...node, deadlineMs: null }));
  const calm: Picture = { ...troubled, nodes, parts: { ...troubled.parts, incidents: [] } };
  const server = await openPageServer({ act: () => 'done', first: troubled });
  const browser = await chromium.launch({ executablePath: CHROMIUM, args: ['--no-sandbox', '--disable-gpu'] });
  try {
    await firstPictures(browser, server.url);
    await idle(browser, server, 'idle without traffic', () => calm);
    await idle(browser, server, 'idle with traffic', (second) => withTraffic(calm, second));
    await clusterInAws(browser);
  } finally {
    await browser.close();
    await server.close();
  }
} else {
  process.stdout.write(`skipped: it needs ${CHROMIUM} (apt-get install chromium)\n`);
}
