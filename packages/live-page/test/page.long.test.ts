import { NOW_MS, opsNode, view } from '@synkti/client/test/scene';
import { launchBrowser } from '@synkti/testing/browser';
import { BROWSER } from '@synkti/testing/programs';
import type { Browser, BrowserContextOptions, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { axisOf, type Picture } from '../src/picture.ts';
import { openPageServer, type PageServer } from '../src/server.ts';
import { ClusterHistory } from '../src/source/history.ts';
import { trafficOf } from '../src/source/traffic.ts';
import { madeUp } from './made-up.ts';
import { clusterOf, pictureIn } from './ui-scene.ts';

type Screen = Pick<BrowserContextOptions, 'viewport' | 'colorScheme' | 'reducedMotion'>;

describe.skipIf(BROWSER === null)('the live page', { tags: 'browser' }, () => {
  let browser: Browser;
  /** The tests share one window, because a new one costs more time than a test. */
  let page: Page;
  let server: PageServer | null = null;
  const acts: unknown[] = [];
  beforeAll(async () => {
    browser = await launchBrowser();
    page = await browser.newPage();
  });
  afterAll(async () => {
    await browser.close();
  });
  afterEach(async () => {
    page.removeAllListeners();
    await page.goto('about:blank');
    await server?.close();
    server = null;
    acts.length = 0;
  });

  /** Opens the page of a rehearsal. */
  async function open(options: Screen, size = 200) {
    const first = madeUp(size, Date.now());
    return visit(options, first, await openPageServer({ act: (body) => `done ${acts.push(body)}`, first }));
  }
  /** Opens the page of a cluster in AWS. */
  async function openCluster(options: Screen, size = 200) {
    const first = pictureIn(new ClusterHistory(clusterOf(size), new Map()));
    return visit(options, first, await openPageServer({ first }));
  }
  async function visit(options: Screen, first: Picture, opened: PageServer) {
    server = opened;
    const { viewport, colorScheme = 'light', reducedMotion = 'no-preference' } = options;
    await page.setViewportSize(viewport ?? { width: 1280, height: 720 });
    await page.emulateMedia({ colorScheme, reducedMotion });
    const faults: string[] = [];
    page.on('pageerror', (error) => faults.push(String(error)));
    page.on('console', (message) => {
      if (message.type() === 'error') faults.push(message.text());
    });
    const own = new URL(server.url).origin;
    page.on('request', (request) => {
      if (!request.url().startsWith(own) && !request.url().startsWith('data:')) faults.push(request.url());
    });
    await page.goto(server.url);
    await page.waitForSelector('html[data-drawn]');
    return { faults, first, server };
  }
  const overflow = () => page.evaluate('document.documentElement.scrollWidth - innerWidth');

  const screens = [
    [360, 740, 'dark'],
    [3840, 2160, 'light'],
    [360, 740, 'light'],
    [1280, 800, 'dark'],
  ] as const;
  it.each(screens)(
    'draws 200 nodes at %i x %i in a %s scheme, and loads nothing from other hosts',
    async (width, height, colorScheme) => {
      const { faults } = await open({ viewport: { width, height }, colorScheme, reducedMotion: 'reduce' });
      expect(await page.locator('.node').count()).toBe(200);
      expect(await overflow()).toBeLessThanOrEqual(0);
      const background = await page.evaluate('getComputedStyle(document.body).backgroundColor');
      expect(background).toBe(colorScheme === 'dark' ? 'rgb(13, 17, 23)' : 'rgb(247, 248, 250)');
      const moving = await page.evaluate('getComputedStyle(document.querySelector(".node")).transitionDuration');
      expect(moving).toBe('0s');
      await page.locator('.node').nth(3).click();
      expect(await page.locator('#detail').isVisible()).toBe(true);
      expect(await overflow()).toBeLessThanOrEqual(0);
      expect(page.url()).not.toContain('#');
      expect(faults).toEqual([]);
    },
  );

  it('shows task counts at 360 px, marks minimum counts with +, and removes the card without tasks', async () => {
    const { faults, first, server: here } = await openCluster({ viewport: { width: 360, height: 740 } }, 9);
    expect(await page.locator('#tasks-box').isVisible()).toBe(false);
    const tasks = { submitted: 7_250, waiting: 4_749, running: 251, done: 2_150, ended: 100 };
    const atLeast = ['submitted', 'waiting', 'running'] as const;
    here.show({ ...first, parts: { ...first.parts, tasks: { ...tasks, atLeast } } });
    await expect.poll(() => page.locator('#tasks').textContent()).toBe('2,150 / 7,250+');
    expect(await page.locator('#tasks-rest').textContent()).toBe(
      '251+ running, 4,749+ waiting, 100 failed or canceled',
    );
    expect(await overflow()).toBeLessThanOrEqual(0);
    here.show(first);
    await expect.poll(() => page.locator('#tasks-box').isVisible()).toBe(false);
    expect(faults).toEqual([]);
  });

  it('shows an hour of traffic on the time axis, and no requests without data', async () => {
    const { faults, first, server: here } = await openCluster({ viewport: { width: 360, height: 740 } }, 9);
    const boxes = ['rate', 'failed', 'p99'].map((name) => page.locator(`#${name}-box`));
    for (const box of boxes) expect(await box.isVisible()).toBe(false);
    const Timestamps = [1, 2, 3, 59].map((before) => new Date(NOW_MS - before * 60_000));
    const metric = (Id: string, ...Values: number[]) => ({ Id, Timestamps, Values });
    const metrics = [
      metric('requests0', 0, 74_040, 66_000, 54_000),
      metric('refused0', 0, 0, 1_203, 0),
      metric('time0', 0.0412),
      metric('healthy0', 9, 9, 7, 9),
    ];
    const known = pictureIn(new ClusterHistory(clusterOf(9), new Map()), { traffic: trafficOf(metrics, NOW_MS) });
    here.show(known);
    await expect.poll(() => boxes[0]?.textContent()).toBe('requests/s at 10:59 UTC0');
    expect(await boxes[1]?.textContent()).toBe('failed requests1,203 of 194,040 in the last hour');
    expect(await boxes[2]?.textContent()).toBe('p99 latency41.2 ms');
    expect(await page.locator('#axis-title').textContent()).toBe('1 incident, 1,203 of 194,040 requests failed');
    expect(await page.getByRole('img', { name: 'healthy nodes, at least 7' }).isVisible()).toBe(true);
    expect(await page.getByRole('img', { name: 'requests per second, up to 1,234' }).isVisible()).toBe(true);
    expect(await page.getByRole('img', { name: 'requests failed in 1 of 60 minutes' }).isVisible()).toBe(true);
    expect(await page.locator('#grid span').allTextContents()).toEqual(
      expect.arrayContaining(['10:10', '10:20', '10:30', '10:40', '10:50']),
    );
    expect(await overflow()).toBeLessThanOrEqual(0);
    here.show(first);
    for (const box of boxes) await expect.poll(() => box.isVisible()).toBe(false);
    expect(faults).toEqual([]);
  });

  it('opens the steps of an incident from its marker, with the mouse or the keyboard', async () => {
    const { first } = await open({ viewport: { width: 1280, height: 800 } }, 9);
    const [interruption, failure] = first.parts.incidents;
    const marks = page.locator('#marks button');
    expect(await marks.allTextContents()).toEqual(['✕ slot 0', '▲ slot 0']);
    await marks.first().click();
    expect(await page.locator('#story-title').textContent()).toBe(failure?.title);
    expect(await page.locator('#steps b').allTextContents()).toEqual(failure?.steps.map(({ name }) => name));
    expect(await marks.first().getAttribute('aria-expanded')).toBe('true');
    await page.keyboard.press('ArrowRight');
    await page.keyboard.press('Enter');
    expect(await page.locator('#story-title').textContent()).toBe(interruption?.title);
    expect(await page.locator('#steps li').first().textContent()).toContain('0.6 s');
  });

  it('follows a new incident after a click, and does not wait for a step of a node that is gone', async () => {
    const { first, server: here } = await open({ viewport: { width: 1280, height: 800 } }, 9);
    await page.locator('#marks button').first().click();
    const steps = [{ name: 'tasks stopped', afterMs: null, budgetMs: null }] as const;
    const incidents = first.parts.incidents.map((one) => ({ ...one, healedMs: one.atMs }));
    const added = incidents.slice(0, 1).map((one) => ({ ...one, id: 'new', node: 'gone', title: 'New', steps }));
    here.show({ ...first, parts: { ...first.parts, incidents: [...added, ...incidents] } });
    await expect.poll(() => page.locator('#story-title').textContent()).toBe('New');
    expect(await page.locator('#steps time').textContent()).toBe('not reported');
  });

  it('says that requests failed although no node was lost', async () => {
    const made = madeUp(3, Date.now());
    const traffic = { sent: 2_000, failed: 0, rate: 50, p99Ms: null };
    const first = { ...made, parts: { ...made.parts, incidents: [], issues: null, traffic } };
    const { server } = await visit({}, first, await openPageServer({ act: () => '', first }));
    const title = () => page.locator('#story-title').textContent();
    expect(await title()).toMatch(/^No node was lost yet/);
    server.show({ ...first, parts: { ...first.parts, traffic: { ...traffic, failed: 1_144 } } });
    await expect.poll(title).toBe('No node was lost, but 1,144 requests failed.');
    server.show({ ...first, parts: { ...first.parts, issues: [{ level: 'down', text: 'Not healthy.' }] } });
    await expect.poll(title).toMatch(/^No node was lost\. The list of issues/);
  });

  it('interrupts a node in the tour, and explains each step after it happened', async () => {
    const first = madeUp(9, Date.now());
    const calm = { ...first, parts: { ...first.parts, incidents: [] } };
    server = await openPageServer({ act: (body) => `done ${acts.push(body)}`, first: calm });
    // A window keeps its clock.
    const page = await browser.newPage();
    await page.clock.install();
    await page.goto(server.url);
    await page.getByRole('button', { name: 'Take the one-minute tour' }).click();
    await expect.poll(() => acts).toEqual([{ act: 'interrupt', node: first.nodes[0]?.id }]);
    const [incident] = first.parts.incidents;
    if (incident === undefined) throw new Error('There is one.');
    const atMs = Date.now() + 1_000;
    const happened = (count: number, rate = 500) => {
      const steps = incident.steps.map((step, i) => ({ ...step, afterMs: i < count ? 700 : null }));
      const ours = { ...incident, id: 'tour', node: first.nodes[0]?.id ?? '', atMs, steps };
      const traffic = { sent: 48_311, failed: 3, rate, p99Ms: 12 };
      server?.show({ ...calm, parts: { ...calm.parts, traffic, incidents: [ours] } });
    };
    // `runFor` would draw each frame.
    const pass = async (seconds: number) => {
      for (let second = 0; second < seconds; second++) await page.clock.fastForward(1_000);
    };
    const explained = () => page.locator('#steps .done b').allTextContents();
    happened(2);
    await expect.poll(explained).toEqual(['replacement requested']);
    await pass(9);
    expect(await explained()).toEqual(['replacement requested', 'deregistered']);
    await pass(60);
    expect(await explained()).toHaveLength(2);
    happened(incident.steps.length);
    await expect.poll(() => pass(1).then(explained)).toHaveLength(3);
    // Each message corrects the page's estimate of the server's clock. This must not change the time to read a step.
    happened(incident.steps.length, 501);
    await expect.poll(() => page.locator('#rate').textContent()).toBe('501');
    await pass(20);
    expect((await explained()).at(-1)).toBe('0 of 100 requests failed');
    expect(await page.getByRole('button', { name: 'Take the one-minute tour' }).isVisible()).toBe(true);
    const next = { ...incident, id: 'next', title: 'the next incident' };
    server.show({ ...calm, parts: { ...calm.parts, incidents: [next] } });
    await expect.poll(() => page.locator('#story-title').textContent()).toBe(next.title);
    await page.close();
  });

  it('highlights a node that reaches few peers, also as text', async () => {
    const { first, server: here } = await openCluster({ viewport: { width: 360, height: 740 } }, 9);
    const partitioned = [opsNode(0, 1, { aliveMembers: 2 }), ...[1, 2, 3, 4, 5].map((slot) => opsNode(slot))];
    const { nodes } = pictureIn(new ClusterHistory(view(partitioned, {}, { desired: 6 }), new Map()));
    here.show({ ...first, nodes });
    await expect.poll(() => page.locator('.node[data-x~=cut]').count()).toBe(1);
    expect(await page.locator('.node[data-x~=cut] small').textContent()).toBe('disconnected');
    await page.getByRole('button', { name: /Slot 0: serving, disconnected from most of its peers/ }).click();
    expect(await page.locator('#facts dd.bad').textContent()).toBe('reaches 1 of 5 peers');
    await page.locator('.node').nth(1).click();
    expect(await page.locator('#facts').textContent()).toContain('gossipreaches most peers');
    expect(await page.locator('#facts dd.bad').count()).toBe(0);
  });

  it('supports keyboard navigation', async () => {
    const { first } = await open({ viewport: { width: 1280, height: 800 } }, 9);
    // The order is the skip link, the two buttons in the header, and one stop for all nodes.
    const focused = () => page.evaluate('document.activeElement.dataset.id ?? document.activeElement.id');
    for (let presses = 0; presses < 8 && !String(await focused()).startsWith('i-'); presses++) {
      await page.keyboard.press('Tab');
    }
    expect(await focused()).toBe(first.nodes[0]?.id);
    await page.keyboard.press('ArrowRight');
    expect(await focused()).toBe(first.nodes[3]?.id);
    for (const key of ['i', 'k', 'c', 'h', 'z']) await page.keyboard.press(key);
    await expect.poll(() => acts.length).toBe(5);
    const node = first.nodes[3]?.id;
    expect(acts).toEqual(
      expect.arrayContaining([
        { act: 'interrupt', node },
        { act: 'kill', node },
        { act: 'cut-off', node },
        { act: 'hang', node },
        { act: 'reclaim-zone', zone: first.nodes[3]?.zone },
      ]),
    );
    await page.keyboard.press('Enter');
    expect(await page.locator('#detail').isVisible()).toBe(true);
    await page.keyboard.press('Escape');
    expect(await page.locator('#detail').isVisible()).toBe(false);
    expect(await focused()).toBe(node);
  });

  it('shows changes, keeps the focus, and reports the end of the rehearsal', async () => {
    const { first, server: here } = await open({ viewport: { width: 1280, height: 800 } }, 9);
    await page.locator('.node').first().focus();
    const [gone, ...rest] = first.nodes;
    here.show({ ...first, nodes: rest.map((node) => ({ ...node, condition: 'dead', slotLabel: 'x' })) });
    await expect.poll(() => page.locator('.node').count()).toBe(8);
    expect(await page.locator('.node[data-c=dead]').count()).toBe(8);
    expect(await page.locator(`.node[data-id="${gone?.id}"]`).count()).toBe(0);
    expect(await page.evaluate('document.activeElement.className')).toBe('node');
    await here.close();
    await expect.poll(() => page.getByRole('alert').textContent()).toContain('ended');
  });

  it('marks its data as stale and stops its clocks while the server is silent', async () => {
    const first = madeUp(9, Date.now());
    server = await openPageServer({ first });
    // A window keeps its clock.
    const page = await browser.newPage({ viewport: { width: 360, height: 740 } });
    await page.clock.install();
    // The beats of the real server would end the silence.
    await page.addInitScript(`window.fetch = async () => new Response(new ReadableStream({ start(stream) {
      window.send = (event, data) => stream.enqueue(new TextEncoder().encode('event: ' + event + '\\ndata: ' + JSON.stringify(data) + '\\n\\n'));
      send('picture', ${JSON.stringify(first)});
    } }))`);
    await page.goto(server.url);
    await page.waitForSelector('html[data-drawn]');
    const color = () => page.evaluate('getComputedStyle(document.querySelector(".node[data-c=serving] .mark")).color');
    const clock = () => page.locator('#story-clock').textContent();
    const green = await color();
    await page.evaluate('scrollTo(0, 1000)');
    await page.clock.fastForward(13_000);
    const notice = page.getByRole('alert');
    expect(await notice.textContent()).toMatch(/^This page is not live\. Synkti does not respond/);
    expect((await notice.boundingBox())?.y).toBe(0);
    expect(await color()).not.toBe(green);
    await page.clock.fastForward(1_000);
    const stopped = await clock();
    await page.clock.fastForward(5_000);
    expect(await clock()).toBe(stopped);

    await page.evaluate(`send('beat', { nowMs: ${first.nowMs + 60_000} })`);
    await notice.waitFor({ state: 'hidden' });
    await page.clock.fastForward(1_000);
    expect(await clock()).not.toBe(stopped);
    expect(await color()).toBe(green);
    await page.close();
  });

  it('leaves a gap in a chart where nobody has looked', async () => {
    const first = madeUp(3, Date.now());
    const axis = axisOf({ startMs: 0, everyMs: 1_000, healthy: [null, 3, null, null, 3], requests: [], failed: [] }, 0);
    const picture = { ...first, parts: { ...first.parts, axis } };
    await visit({}, picture, await openPageServer({ first: picture }));
    expect(await page.locator('#healthy .line').getAttribute('d')).toBe('M1 6.0V6.0H2M4 6.0V6.0H5');
    expect(await page.locator('#healthy .gaps').getAttribute('d')).toBe('M2 0H4V100H2z');
  });

  it('escapes text', async () => {
    const { first, server: here, faults } = await open({}, 9);
    const evil = '<img src=x onerror=alert(1)>';
    here.show({ ...first, parts: { ...first.parts, lines: [{ n: 99, stamp: '1 s', text: evil, act: false }] } });
    await expect.poll(() => page.locator('#log').textContent()).toContain(evil);
    expect(await page.locator('#log img').count()).toBe(0);
    expect(faults).toEqual([]);
  });

  it('has accessible names for its parts, and shows every state as text', async () => {
    await open({}, 9);
    const nameless = await page.evaluate(
      `[...document.querySelectorAll('button')].filter((b) => !(b.getAttribute('aria-label') ?? b.textContent).trim()).length`,
    );
    expect(nameless).toBe(0);
    expect(await page.getByRole('button', { name: /Slot 3: received an interruption notice/ }).count()).toBe(1);
    expect(await page.getByRole('status').count()).toBe(1);
    expect(await page.getByRole('region', { name: 'Nodes', exact: true }).count()).toBe(1);
  });

  const others = [
    [360, 740, 'dark'],
    [1920, 1080, 'light'],
  ] as const;
  it.each(others)(
    'is read-only for a cluster in AWS, at %i x %i in a %s scheme',
    async (width, height, colorScheme) => {
      const { faults, server: here, first } = await openCluster({ viewport: { width, height }, colorScheme });
      expect(await page.locator('.node').count()).toBe(200);
      expect(await overflow()).toBeLessThanOrEqual(0);
      for (const gone of ['#end', '#heal', '.reclaim', '#keys-act', '#acts']) {
        expect(await page.locator(gone).first().isVisible(), gone).toBe(false);
      }
      expect(await page.locator('.node[data-c=draining]').count()).toBe(1);
      expect(await page.locator('#issues li').count()).toBeGreaterThan(0);
      expect(await page.locator('#incidents').textContent()).toContain('Slot 3: draining');
      const sent: string[] = [];
      page.on('request', (request) => sent.push(request.url()));
      await page.locator('.node').nth(3).focus();
      for (const key of ['i', 'k', 'c', 'h', 'z', 'Enter']) await page.keyboard.press(key);
      const id = await page.evaluate('document.activeElement.dataset.id');
      expect(await page.locator('#commands code').first().textContent()).toBe(
        `synkti drain ${id} --cluster web --region us-east-1`,
      );
      expect(await page.locator('#facts').textContent()).not.toContain('requests');
      expect(await overflow()).toBeLessThanOrEqual(0);
      const trouble = { stage: 'trouble', stageText: 'The AWS credentials have expired.' } as const;
      here.show({ ...first, parts: { ...first.parts, head: { ...first.parts.head, ...trouble } } });
      await expect.poll(() => page.getByRole('alert').textContent()).toContain('have expired');
      await here.close('synkti ui was ended.');
      await expect.poll(() => page.getByRole('alert').textContent()).toContain('was ended');
      expect(sent).toEqual([]);
      expect(faults).toEqual([]);
    },
  );

  it('shows no data without the token, and explains what to do', async () => {
    server = await openPageServer({ first: madeUp(9, Date.now()) });
    await page.goto(new URL(server.url).origin);
    // An earlier test may have had the same port.
    await page.evaluate('localStorage.clear()');
    await page.reload();
    await expect.poll(() => page.getByRole('alert').textContent()).toContain('Open the complete URL');
    expect(await page.locator('.node').count()).toBe(0);
    // Only the fragment differs, so the browser does not load the page by itself.
    await page.goto(server.url);
    await page.waitForSelector('.node');
    expect(page.url()).not.toContain('#');
  });
});
