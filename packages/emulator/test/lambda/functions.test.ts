import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { zip } from '@synkti/aws/zip';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { eventually } from '../eventually.ts';
import { signedFetch } from '../sign.ts';
import { startWorld, type World } from './world.ts';

let world: World;

beforeAll(async () => {
  world = await startWorld();
});

afterAll(() => world.stop());

const invoke = async (name: string, event: unknown) => {
  const outcome = await world.cloud.functions.invoke(name, JSON.stringify(event));
  return outcome.ok ? { ok: true, value: JSON.parse(outcome.value) } : { ok: false, ...outcome.error };
};

describe('a function', () => {
  test('has the context and environment of Lambda, and reuses its process', async () => {
    const arn = await world.create(
      'echo',
      `let count = 0;
      export const handler = async (event, context) => ({
        event, count: ++count, name: context.functionName, arn: context.invokedFunctionArn,
        left: context.getRemainingTimeInMillis(), env: process.env,
      });`,
      { Environment: { Variables: { OWN: 'x' } } },
    );
    const first = await invoke('echo', { a: 1 });
    expect(first).toMatchObject({ ok: true, value: { event: { a: 1 }, count: 1, name: 'echo', arn } });
    expect(first.value.left).toBeGreaterThan(5_000);
    expect(first.value.left).toBeLessThanOrEqual(10_000);
    expect(first.value.env).toMatchObject({
      OWN: 'x',
      AWS_LAMBDA_FUNCTION_NAME: 'echo',
      AWS_REGION: 'us-east-1',
      AWS_ENDPOINT_URL: world.cloud.endpoint,
      AWS_ACCESS_KEY_ID: expect.stringMatching(/^ASIA/),
    });
    // The function does not receive the user's environment.
    expect(first.value.env.USER ?? null).toBeNull();
    expect((await invoke(arn, {})).value.count).toBe(2);
    const invocations = world.events.filter((event) => event.type === 'invocation' && event.name === 'echo');
    expect(invocations).toMatchObject([{ coldStart: true }, { coldStart: false }]);
  });

  test('is CommonJS even if the emulator writes it into a project of ES modules', async () => {
    const runDir = mkdtempSync(join(tmpdir(), 'synkti-project-'));
    writeFileSync(join(runDir, 'package.json'), '{ "type": "module" }');
    const { create, cloud, stop } = await startWorld({ runDir });
    onTestFinished(() => stop().then(() => rmSync(runDir, { recursive: true, force: true })));
    const code = zip([{ path: 'index.js', bytes: Buffer.from('exports.handler = async () => 7;') }]);
    await create('inline', '', { code });
    expect(await cloud.functions.invoke('inline', '{}')).toMatchObject({ ok: true, value: '7' });
  });

  test("fails with Lambda's errors", async () => {
    await world.create('throws', `export const handler = async () => { throw new TypeError('no'); };`);
    expect(await invoke('throws', {})).toMatchObject({ ok: false, errorType: 'TypeError', errorMessage: 'no' });
    await world.create('exits', 'export const handler = async () => process.exit(3);');
    expect(await invoke('exits', {})).toMatchObject({ ok: false, errorType: 'Runtime.ExitError' });
    await world.create('broken', 'export const other = 1;');
    expect(await invoke('broken', {})).toMatchObject({ ok: false, errorType: 'Runtime.HandlerNotFound' });
    await expect(invoke('none', {})).rejects.toMatchObject({ code: 'ResourceNotFoundException' });
    await expect(world.create('snake', '', { Runtime: 'python3.13' })).rejects.toThrow(/only Node.js functions/);
  });

  test('restarts its process when an invocation times out', async () => {
    await world.create(
      'slow',
      `export const handler = async (event) => event.quick ? process.pid : new Promise(() => setInterval(() => {}, 1000));`,
      { Timeout: 0.3 },
    );
    const { value: pid } = await invoke('slow', { quick: true });
    expect(await invoke('slow', {})).toMatchObject({ ok: false, errorType: 'Sandbox.Timedout' });
    await eventually('its process exited', () => !existsSync(`/proc/${pid}`));
    expect((await invoke('slow', { quick: true })).value).not.toBe(pid);
  });

  test('runs at most as many simultaneous invocations as its concurrency', async () => {
    await world.create(
      'one',
      `let now = 0; export const handler = async () => { now++; await new Promise((r) => setTimeout(r, 20)); return now--; };`,
      { ReservedConcurrentExecutions: 1 },
    );
    const all = await Promise.all(Array.from({ length: 4 }, () => invoke('one', {})));
    expect(all.map(({ value }) => value)).toEqual([1, 1, 1, 1]);
    const cold = world.events.filter((event) => event.type === 'invocation' && event.name === 'one' && event.coldStart);
    expect(cold).toHaveLength(1);
  });

  test('can use a zip file and callbacks', async () => {
    const code = `exports.handler = (event, context, callback) => callback(null, { zipped: event });`;
    await world.create('zipped', '', {
      code: zip([{ path: 'src/main.js', bytes: Buffer.from(code) }]),
      Handler: 'src/main.handler',
    });
    expect((await invoke('zipped', 1)).value).toEqual({ zipped: 1 });
  });

  test('is invoked by the API', async () => {
    const call = (path: string, headers: Record<string, string> = {}) =>
      signedFetch({
        url: `${world.cloud.endpoint}${path}`,
        service: 'lambda',
        keys: world.cloud.userKeys,
        body: '{"a":2}',
        headers,
      });
    const answer = await call('/2015-03-31/functions/echo/invocations');
    expect(await answer.json()).toMatchObject({ event: { a: 2 } });
    const failed = await call('/2015-03-31/functions/throws/invocations');
    expect([failed.status, failed.headers.get('x-amz-function-error')]).toEqual([200, 'Unhandled']);
    expect((await call('/2015-03-31/functions/echo/invocations', { 'x-amz-invocation-type': 'Event' })).status).toBe(
      202,
    );
    expect((await call('/2015-03-31/functions/unknown/invocations')).status).toBe(404);
  });
});
