/** `synkti ui` against the AWS emulator with its real server: its output, and the calls that it makes. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, request, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { S3Client } from '@aws-sdk/client-s3';
import { storeEmulatorKeys } from '@synkti/aws/emulator-keys';
import { queueStore } from '@synkti/aws/tasks/store';
import { openClusterPage } from '@synkti/cli/test/internals';
import { journalKey, leaseKey, openKey } from '@synkti/core/tasks/queue/keys';
import { serializeLease } from '@synkti/core/tasks/queue/leases';
import { UserError } from '@synkti/core/text/user-error';
import { wallMs } from '@synkti/core/time';
import type { AwsEmulator } from '@synkti/emulator/test/internals';
import { leaseOf, specOf } from '@synkti/jobs/test/tasks/fake-queue';
import { startCluster } from '@synkti/rehearsal/test/cluster';
import { clientConfig } from '@synkti/rehearsal/test/internals';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Picture } from '../src/picture.ts';
import { ClusterPoller } from '../src/source/cluster-poller.ts';
import { runOffered } from './offered.ts';

let cloud: AwsEmulator;
let front: Server;
let endpoint: string;
let removeKeys: () => Promise<void>;
let expired = false;
/** A key that expires during a test. */
let oldKey = 'none';
/** Denies the listing of this prefix in the bucket. */
let noPrefix: 'tasks' | 'incidents' | null = null;
/** Denies calls to CloudWatch. */
let noTraffic = false;
/** Calls in order. */
const asked: string[] = [];

beforeAll(async () => {
  const tasks = { kind: 'tasks', name: 'tasks', memoryMiB: 1_280, maxTasks: 5, leaseMs: 3_600_000 };
  const started = await startCluster(4, {}, tasks);
  cloud = started.cloud;
  const { spec } = started;
  await putTasks(spec.bucket);
  const { hostname, port } = new URL(cloud.endpoint);
  // This proxy returns the error for expired credentials.
  front = createServer((incoming, answer) => {
    if (expired || String(incoming.headers.authorization).includes(oldKey)) {
      incoming.resume();
      answer.writeHead(400, { 'content-type': 'application/x-amz-json-1.1' });
      answer.end(
        '{"__type":"ExpiredTokenException","message":"The security token included in the request is expired"}',
      );
      return;
    }
    const { method, url, headers } = incoming;
    if (url?.includes(`prefix=${noPrefix}`)) {
      incoming.resume();
      asked.push(`${method} ${url}`);
      answer.writeHead(403, { 'content-type': 'application/xml' });
      answer.end('<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>');
      return;
    }
    if (String(headers['x-amz-target']).endsWith('.GetMetricData')) {
      incoming.resume();
      asked.push('GetMetricData');
      answer.writeHead(noTraffic ? 403 : 200, { 'content-type': 'application/x-amz-json-1.0' });
      answer.end(JSON.stringify(noTraffic ? { __type: 'AccessDenied', message: 'Access Denied' } : metricData()));
      return;
    }
    const onward = request({ hostname, port, method, path: url, headers }, (back) => {
      answer.writeHead(back.statusCode ?? 500, back.headers);
      back.pipe(answer);
    });
    onward.on('error', () => answer.destroy());
    let body = '';
    incoming.on('data', (chunk) => {
      body += chunk;
      onward.write(chunk);
    });
    incoming.on('end', () => {
      const action = /(?:^|&)Action=(\w+)/.exec(body)?.[1];
      asked.push(action ?? String(headers['x-amz-target'] ?? `${method} ${url}`));
      onward.end();
    });
  });
  await new Promise<void>((resolve) => front.listen(0, '127.0.0.1', resolve));
  endpoint = `http://127.0.0.1:${(front.address() as AddressInfo).port}`;
  removeKeys = await storeEmulatorKeys(endpoint, cloud.userKeys);
});

/** CloudWatch JSON with 600 requests two minutes ago. The load balancer rejected three of them. */
function metricData() {
  const Timestamps = [Math.floor(Date.now() / 60_000) * 60 - 120];
  const one = (Id: string, value: number) => ({ Id, StatusCode: 'Complete', Timestamps, Values: [value] });
  return { MetricDataResults: [one('requests0', 600), one('refused0', 3), one('time0', 0.042)], Messages: [] };
}

/** Twelve tasks: five waiting, two running, one released, three done, and one failed. */
async function putTasks(bucket: string): Promise<void> {
  const client = new S3Client({ ...clientConfig(cloud), forcePathStyle: true });
  const store = queueStore(client, bucket);
  const specs = Array.from({ length: 12 }, (_, i) => specOf(`t-${i}`));
  const records = specs.slice(8).map((spec, i) => ({ spec, lease: leaseOf(spec, i === 3 ? 'failed' : 'done') }));
  await Promise.all([
    ...specs.slice(0, 8).map((spec) => store.create(openKey(spec), JSON.stringify(spec))),
    ...specs.slice(5, 7).map((spec) => store.create(leaseKey(spec), serializeLease(leaseOf(spec, 'held')))),
    ...specs.slice(7, 8).map((spec) => store.create(leaseKey(spec), serializeLease(leaseOf(spec, 'free')))),
    store.create(journalKey(wallMs(Date.now()), 'i-1', 1), records.map((one) => `${JSON.stringify(one)}\n`).join('')),
  ]);
  client.destroy();
}

afterAll(async () => {
  front.closeAllConnections();
  front.close();
  await removeKeys();
  await cloud.stop();
});

type Told = Pick<Picture, 'nodes'> & { readonly parts: Partial<Picture['parts']> };

interface Listener {
  /** Returns the next picture or change that matches, including unread ones. */
  until(fits: (received: Told) => boolean): Promise<Told>;
  close(): void;
}

/** Reads the events like the page. */
async function listen(url: string): Promise<Listener> {
  const { origin, hash } = new URL(url);
  const controller = new AbortController();
  const headers = { 'x-synkti-token': hash.slice(1) };
  const answer = await fetch(`${origin}/events`, { headers, signal: controller.signal });
  const received: Told[] = [];
  let wake = (): void => {};
  const read = async (): Promise<void> => {
    let text = '';
    const decoder = new TextDecoder();
    for await (const part of answer.body ?? []) {
      text += decoder.decode(part as Uint8Array, { stream: true });
      for (let end = text.indexOf('\n\n'); end >= 0; end = text.indexOf('\n\n')) {
        const [, event, data] = /^event: (\w+)\ndata: (.*)$/.exec(text.slice(0, end)) ?? [];
        text = text.slice(end + 2);
        if (event === 'picture' || event === 'change') received.push(JSON.parse(data ?? '{}'));
        wake();
      }
    }
  };
  read().catch(() => {});
  return {
    async until(fits) {
      for (;;) {
        const next = received.shift();
        if (next === undefined) await new Promise<void>((resolve) => (wake = resolve));
        else if (fits(next)) return next;
      }
    },
    close: () => controller.abort(),
  };
}

/** Starts the page server. `end` corresponds to Ctrl-C. */
async function running(everyMs: number, profile?: string) {
  const ender = new AbortController();
  const lines: string[] = [];
  let opened = (_url: string): void => {};
  const url = new Promise<string>((resolve) => (opened = resolve));
  const ended = openClusterPage({
    flags: {
      endpoint,
      cluster: 'rehearsal',
      json: true,
      ...(profile === undefined ? {} : { profile, region: 'us-east-1' }),
    },
    everyMs,
    port: undefined,
    signal: ender.signal,
    write: (text) => {
      lines.push(text);
      const received = JSON.parse(text) as { url?: string };
      if (received.url !== undefined) opened(received.url);
    },
  });
  // After a failure, a page that went on polling would disturb the next tests.
  onTestFinished(() => ender.abort());
  await Promise.race([url, ended]);
  return { url: await url, lines, ended, end: () => ender.abort() };
}

const described = (): number => asked.filter((name) => name === 'DescribeInstances').length;

describe('the page of a cluster', () => {
  it('polls only while a page is open, and continues after expired credentials', async () => {
    const page = await running(50);
    const first = described();
    const one = await listen(page.url);
    const picture = await one.until(({ nodes }) => nodes.length > 0);
    expect(picture.nodes).toHaveLength(4);
    expect(picture.parts.head).toMatchObject({ acts: false, stage: 'live', desired: 4 });
    expect(picture.parts.traffic).toMatchObject({ sent: 600, failed: 3, rate: 10, p99Ms: 42 });
    expect(picture.parts.issues?.filter(({ text }) => text.includes('traffic'))).toEqual([]);
    expect(picture.parts.head?.figures.map(({ name }) => name)).not.toContain('tasks');
    expect(picture.parts.tasks).toEqual({ submitted: 12, waiting: 6, running: 2, done: 3, ended: 1 });
    await one.until(() => described() >= first + 2);

    expired = true;
    const trouble = await one.until(({ parts }) => parts.head?.stage === 'trouble');
    expect(trouble.parts.head?.stageText).toMatch(/^The AWS credentials .*have expired\./);
    expired = false;
    await one.until(({ parts }) => parts.head?.stage === 'live');
    expect(page.lines.slice(1).map((line) => (JSON.parse(line) as { trouble: string | null }).trouble)).toEqual([
      expect.stringContaining('have expired'),
      null,
    ]);
    // A poll reads the spec, the nodes, and the target group. Prices, reports, tasks, and traffic are cached.
    expect(asked.filter((name) => name === 'GetMetricData')).toHaveLength(1);
    expect(asked.filter((name) => name === 'DescribeTargetGroups')).toHaveLength(1);
    // The nodes need today's prices, and the tasks those of their executions.
    expect(asked.filter((name) => name === 'DescribeSpotPriceHistory')).toHaveLength(2);
    const lists = asked.flatMap((name) =>
      name.includes('list-type=2') ? (/prefix=([\w%]+)/.exec(name)?.[1] ?? '') : [],
    );
    // A poll lists the queue at most once, and the logs of each of the four tasks that have started and are not done.
    expect(lists.length).toBeLessThanOrEqual(1 + 8 * (described() + 1));
    expect([...new Set(lists)].sort()).toEqual([
      'incidents%2F',
      'tasks%2Fblocked%2F',
      'tasks%2Fended%2F',
      'tasks%2Flease%2F',
      'tasks%2Flogs%2Ft',
      'tasks%2Fopen%2F',
    ]);
    // These are the journal and the three leases.
    expect(asked.filter((name) => name.includes('GET') && name.includes('/tasks/'))).toHaveLength(4);

    one.close();
    // The poll that was in progress when the page was closed may still complete.
    const two = await listen(page.url);
    await two.until(({ nodes }) => nodes.length > 0);
    const origin = new URL(page.url).origin;
    const act = await fetch(`${origin}/act`, { method: 'POST', body: '{}' });
    expect(act.status).toBe(404);
    page.end();
    await page.ended;
    await expect(fetch(origin)).rejects.toThrow();
    two.close();
  });

  it('uses the new keys of a profile after a login', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'ui-test-'));
    const file = join(folder, 'credentials');
    const write = ({ accessKeyId, secretAccessKey }: typeof cloud.userKeys) =>
      writeFileSync(file, `[prod]\naws_access_key_id = ${accessKeyId}\naws_secret_access_key = ${secretAccessKey}\n`);
    write(cloud.deployerKeys);
    vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', file);
    const page = await running(50, 'prod');
    try {
      const one = await listen(page.url);
      oldKey = cloud.deployerKeys.accessKeyId;
      const trouble = await one.until(({ parts }) => parts.head?.stage === 'trouble');
      expect(trouble.parts.head?.stageText).toContain('of profile "prod" have expired. Get new credentials');
      write(cloud.userKeys);
      await one.until(({ parts }) => parts.head?.stage === 'live');
      one.close();
    } finally {
      page.end();
      await page.ended;
      vi.unstubAllEnvs();
      rmSync(folder, { recursive: true });
    }
  });

  it('shows why tasks and traffic are missing when permissions are missing, and does not retry constantly', async () => {
    noPrefix = 'tasks';
    noTraffic = true;
    const before = asked.length;
    const page = await running(50);
    try {
      const one = await listen(page.url);
      const { parts, nodes } = await one.until((received) => received.nodes.length > 0);
      expect(nodes).toHaveLength(4);
      expect(parts.tasks).toBeNull();
      expect(parts.traffic).toBeNull();
      expect(parts.head?.stage).toBe('live');
      const said = parts.issues?.filter(({ text }) => text.startsWith('Cannot read tasks.')) ?? [];
      expect(said.map(({ text }) => text)).toEqual([
        expect.stringMatching(/may not call s3:ListBucket on arn:aws:s3:::synkti-/),
      ]);
      expect(
        parts.issues?.filter(({ text }) => text.startsWith('Cannot read traffic.')).map(({ text }) => text),
      ).toEqual([expect.stringContaining('may not call cloudwatch:GetMetricData.')]);
      const looks = described();
      while (described() < looks + 3) await one.until(() => true);
      expect(asked.slice(before).filter((name) => name.includes('prefix=tasks'))).toHaveLength(1);
      expect(asked.slice(before).filter((name) => name === 'GetMetricData')).toHaveLength(1);
      one.close();
    } finally {
      noPrefix = null;
      noTraffic = false;
      page.end();
      await page.ended;
    }
  });

  it('lists the incident reports again after a failure', async () => {
    const poller = new ClusterPoller({ endpoint, cluster: 'rehearsal' });
    const lists = () => asked.filter((name) => name.includes('prefix=incidents')).length;
    try {
      noPrefix = 'incidents';
      expect((await poller.look()).view.unseen).toMatchObject([{ what: 'incident reports' }]);
      noPrefix = null;
      const before = lists();
      for (let i = 0; i < 2; i++) expect((await poller.look()).view.unseen).toEqual([]);
      expect(lists()).toBe(before + 1);
    } finally {
      noPrefix = null;
      poller.close();
    }
  });

  it('makes no calls while no page is open', async () => {
    const page = await running(20);
    const before = asked.length;
    for (let i = 0; i < 10; i++) expect((await fetch(new URL(page.url).origin)).status).toBe(200);
    expect(asked).toHaveLength(before);
    page.end();
    await page.ended;
  });

  it('fails at the start when the cluster name is wrong or the port is in use', async () => {
    const signal = new AbortController().signal;
    const options = { everyMs: 1_000, port: undefined, signal, write: () => {} };
    await expect(openClusterPage({ ...options, flags: { endpoint, cluster: 'rehersal' } })).rejects.toThrow(
      'Did you mean "rehearsal"?',
    );
    const { port } = front.address() as AddressInfo;
    const second = openClusterPage({ ...options, port, flags: { endpoint } });
    await expect(second).rejects.toThrow(UserError);
    await expect(second).rejects.toThrow(String(port));
  });

  it('offers commands for a node that the command line runs', async () => {
    const page = await running(50);
    const { nodes, parts } = await (await listen(page.url)).until((told) => told.nodes.length > 0);
    expect(parts.head?.commands).toHaveLength(3);
    const id = nodes[0]?.id ?? '';
    for (const { text } of parts.head?.commands ?? []) {
      // These nodes run no agent, so no drain could end, and `logs` can only say so.
      const { code, stdout, stderr } = await runOffered(
        `${text.replace('{id}', id)}${/logs/.test(text) ? '' : ' --dry-run'}`,
      );
      expect(code, text).not.toBe(2);
      expect(stdout + stderr, text).toContain(id);
    }
  });
});
