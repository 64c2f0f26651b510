/** Tests how workloads get their secrets. */

import type { ProcessWorkload } from '@synkti/core/spec/spec';
import { expect, it } from 'vitest';
import { type ReadSecret, readSecrets } from '../../base/secrets.ts';
import { supervise } from '../../drivers/supervise.ts';
import { eventually } from '../wait.ts';

function open(readSecret: ReadSecret, secrets = { URL: 'arn' }) {
  const seen = { variables: [] as object[], logged: [] as string[], healths: [] as string[] };
  const workload: ProcessWorkload = {
    kind: 'process',
    name: 'web',
    command: [],
    workingDirectory: null,
    port: null,
    environment: { URL: 'none', MODE: 'fast' },
    secrets,
    health: null,
    inFlightPath: null,
    targetGroupArns: [],
    stopTimeoutMs: 1_000,
  };
  const context = {
    bindAddress: '127.0.0.1',
    environment: {},
    logDir: '',
    stateDir: '',
    copiesOutput: false,
    hasTaskPrivileges: false,
    readSecret,
    log: (_level: string, code: string, fields?: object) => seen.logged.push(`${code} ${JSON.stringify(fields)}`),
    onHealth: (health: string) => seen.healths.push(health),
  };
  let exit = () => {};
  const driver = supervise(workload, context, {
    run(variables, onStarted) {
      seen.variables.push(variables);
      onStarted();
      return new Promise((resolve) => {
        exit = () => resolve({ why: 'stopped' });
      });
    },
    async stop() {
      exit();
      return {};
    },
    runCommand: async () => ({ problem: null, output: '' }),
    isRunning: () => true,
    connections: async () => null,
    settleMs: () => 0,
    onUnhealthy: () => {},
  });
  const starts = (count: number) =>
    eventually(
      () => seen.variables,
      (all) => all.length === count,
    );
  return { driver, seen, starts, crash: () => exit() };
}

it('starts a workload with its secrets', async () => {
  const { driver, seen } = open(async () => ({ ok: true, value: 'hunter2' }));
  driver.start();
  await eventually(
    () => seen.healths,
    (healths) => healths.includes('healthy'),
  );
  await driver.close();
  expect(seen).toEqual({
    variables: [{ URL: 'hunter2', MODE: 'fast' }],
    logged: [expect.stringMatching(/^workload-stopped \{"workload":"web","tookMs":\d+\}$/)],
    healths: ['healthy', 'stopped'],
  });
});

it('reads them for each start, and uses the last values if that fails, also after a repair', async () => {
  const answers = ['first', 'second'];
  const read: ReadSecret = async () => {
    const value = answers.shift();
    return value === undefined ? { ok: false, error: 'Throttled' } : { ok: true, value };
  };
  const secrets = { URL: 'arn' };
  const { driver, seen, starts, crash } = open(read, secrets);
  driver.start();
  await starts(1);
  crash();
  await starts(2);
  await driver.close();
  const repaired = open(read, secrets);
  repaired.driver.start();
  await repaired.starts(1);
  await repaired.driver.close();
  expect([...seen.variables, ...repaired.seen.variables]).toMatchObject([
    { URL: 'first' },
    { URL: 'second' },
    { URL: 'second' },
  ]);
  expect(repaired.seen.logged[0]).toBe('secret-not-refreshed {"workload":"web","why":"URL: Throttled"}');
});

it('reports why it waits for a secret, and can stop', async () => {
  const { driver, seen } = open(async () => ({ ok: false, error: 'AccessDenied' }));
  driver.start();
  await eventually(
    () => seen.logged,
    (lines) => lines.length > 0,
  );
  expect(seen.logged[0]).toBe('secret-not-read {"workload":"web","why":"URL: AccessDenied","retryInMs":1000}');
  driver.stop(0);
  await driver.close();
  expect(seen).toMatchObject({ variables: [], healths: ['stopped'] });
});

it('stops at once while it reads a secret', async () => {
  const { driver, seen } = open(() => new Promise(() => {}));
  driver.start();
  driver.stop(60_000);
  await driver.close();
  expect(seen).toMatchObject({ variables: [], healths: ['stopped'] });
});

it('rejects a value that Node.js would repeat in its error', async () => {
  const answer = await readSecrets({ URL: 'arn' }, async () => ({ ok: true, value: 'hunter2\0' }));
  expect(answer).toEqual({ ok: false, error: 'URL: the secret contains a NUL character' });
});
