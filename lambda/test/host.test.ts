import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type CallAws, limited, runScript } from '@synkti/aws/fallback/run';
import type { AnyOutcome } from '@synkti/core/cloud/fallback-calls';
import { call, callAll, waitUntil } from '@synkti/core/cloud/script';
import { at } from '@synkti/core/test/fixtures';
import { monoMs } from '@synkti/core/time';
import { afterEach, describe, expect, it } from 'vitest';
import { callDeadline } from '../host.ts';
import { putResponse } from '../lifecycle.ts';
import { ForeignInstances } from '../queue.ts';
import { environmentCredentials, readSettings } from '../settings.ts';

const ok = (value: unknown): AnyOutcome => ({ ok: true, value });
const describeNode = (instanceId: string) => ({ op: 'describeNode', instanceId }) as const;

describe('settings', () => {
  const environment = { SYNKTI_CLUSTER: 'web', AWS_REGION: 'eu-west-1' };

  it('have defaults, and treat an empty variable as missing', () => {
    expect(readSettings({ ...environment, SYNKTI_DRAIN_DOCUMENT: '' })).toEqual({
      cluster: 'web',
      region: 'eu-west-1',
      specParameter: '/synkti/web/spec',
      drainDocument: null,
      lease: null,
    });
    expect(readSettings({ ...environment, SYNKTI_SPEC_PARAMETER: '/x', SYNKTI_DRAIN_DOCUMENT: 'd' })).toMatchObject({
      specParameter: '/x',
      drainDocument: 'd',
    });
  });

  it.each([{}, { SYNKTI_CLUSTER: 'Web' }, { SYNKTI_CLUSTER: 'web' }])('are rejected with one sentence: %j', (wrong) => {
    expect(() => readSettings(wrong)).toThrow(/^The environment variable (SYNKTI_CLUSTER|AWS_REGION) .*\.$/);
  });

  it('have a complete lease or none', () => {
    const lent = { ...environment, SYNKTI_LEASE_MS: '600000', SYNKTI_STACK_ID: 'arn', SYNKTI_LEASE_BUCKET: 'b' };
    expect(readSettings(lent).lease).toEqual({ lengthMs: 600_000, stackId: 'arn', bucket: 'b' });
    for (const wrong of ['0', '-1', 'long', '1.5']) {
      expect(() => readSettings({ ...lent, SYNKTI_LEASE_MS: wrong })).toThrow(
        /SYNKTI_LEASE_MS must be a positive integer/,
      );
    }
    expect(() => readSettings({ ...lent, SYNKTI_STACK_ID: '' })).toThrow(/SYNKTI_STACK_ID and SYNKTI_LEASE_BUCKET/);
  });

  it('read credentials only from the environment', () => {
    const keys = { AWS_ACCESS_KEY_ID: 'a', AWS_SECRET_ACCESS_KEY: 'b' };
    expect(environmentCredentials(keys)).toEqual({ accessKeyId: 'a', secretAccessKey: 'b' });
    expect(environmentCredentials({ ...keys, AWS_SESSION_TOKEN: 'c' }).sessionToken).toBe('c');
    expect(() => environmentCredentials({})).toThrow(/credentials/);
  });
});

describe('a script', () => {
  it('receives its responses in order, waits as requested, and returns its result', async () => {
    const pauses: number[] = [];
    const player = {
      callAws: async (one: { op: string }) => ok('instanceId' in one ? one.instanceId : null),
      clock: () => at(1_000),
      pause: async (ms: number) => void pauses.push(ms),
    };
    const script = (function* () {
      const outcome = yield* call(describeNode('i-1'));
      yield* waitUntil(monoMs(1_500));
      yield* waitUntil(monoMs(500));
      const answers = yield* callAll([describeNode('i-2'), describeNode('i-3')]);
      return [outcome, ...answers.map((one) => one.outcome)].map((one) => one.ok && one.value);
    })();
    expect(await runScript(script, player)).toEqual(['i-1', 'i-2', 'i-3']);
    expect(pauses).toEqual([500, 0]);
  });

  it('has a limited number of simultaneous calls', async () => {
    let [busy, most] = [0, 0];
    const release: (() => void)[] = [];
    const slow: CallAws = async (_call) => {
      most = Math.max(most, ++busy);
      await new Promise<void>((resolve) => release.push(resolve));
      busy--;
      return ok(null);
    };
    const callAws = limited(slow, 2);
    const all = Promise.all(['a', 'b', 'c', 'd', 'e'].map((id) => callAws(describeNode(id), 1_000)));
    for (let i = 0; i < 5; i++) {
      await expect.poll(() => release.length).toBeGreaterThan(0);
      release.shift()?.();
    }
    expect(await all).toHaveLength(5);
    expect([busy, most]).toEqual([0, 2]);
  });

  it('reserves time for the response, or half of the time when little is left', () => {
    const end = (leftMs: number) => callDeadline({ getRemainingTimeInMillis: () => leftMs }, at(1_000));
    expect([end(120_000), end(20_000), end(0)]).toEqual([101_000, 11_000, 1_000]);
  });
});

describe('other instances', () => {
  it('are remembered for a limited time and in a limited number', () => {
    const foreign = new ForeignInstances();
    foreign.add('i-1', monoMs(0));
    expect(foreign.has('i-1', monoMs(59_999))).toBe(true);
    expect(foreign.has('i-1', monoMs(60_000))).toBe(false);
    for (let i = 0; i < 3_000; i++) foreign.add(`i-${i}`, monoMs(0));
    expect(foreign.size).toBe(2_000);
    expect([foreign.has('i-0', monoMs(1)), foreign.has('i-2999', monoMs(1))]).toEqual([false, true]);
  });
});

describe('the response to CloudFormation', () => {
  let server: Server | undefined;
  afterEach(() => server?.close());

  it('is sent with the signed headers, and is retried after a failure', async () => {
    const seen: { method: string | undefined; type: string | undefined; body: string }[] = [];
    server = createServer((request, response) => {
      let body = '';
      request.on('data', (chunk) => {
        body += chunk;
      });
      request.on('end', () => {
        seen.push({ method: request.method, type: request.headers['content-type'], body });
        response.writeHead(seen.length === 1 ? 503 : 200).end();
      });
    });
    await new Promise<void>((resolve) => server?.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as AddressInfo;
    await putResponse(`http://127.0.0.1:${port}/a?X-Amz-Signature=x`, '{"Status":"SUCCESS"}');
    expect(seen).toEqual(new Array(2).fill({ method: 'PUT', type: '', body: '{"Status":"SUCCESS"}' }));
  });
});
