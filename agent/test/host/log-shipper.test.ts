import { appendFileSync, copyFileSync, mkdirSync, mkdtempSync, rmSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createLogs, type Logs } from '@synkti/aws/logs';
import { type AwsEmulator, startEmulator } from '@synkti/emulator';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { startLogShipper } from '../../host/log-shipper.ts';

const GROUP = '/shop/output';
const NOW_MS = Date.UTC(2026, 0, 17, 10);

let cloud: AwsEmulator;
let dir = '';
let output: ReturnType<typeof startLogShipper>;
let problems: string[] = [];
beforeEach(async () => {
  cloud = await startEmulator({
    seed: 1,
    zones: [{ name: 'us-east-1a', subnetId: 'subnet-a' }],
    pools: [],
    machine: null,
  });
  cloud.logGroups.create(GROUP);
  dir = mkdtempSync(join(tmpdir(), 'synkti-output-'));
  mkdirSync(join(dir, 'logs'));
  problems = [];
});
afterEach(async () => {
  await output.close();
  await cloud.stop();
  rmSync(dir, { recursive: true, force: true });
});

const path = () => join(dir, 'logs', 'web.log');
const sent = () => cloud.logGroups.events(GROUP).map(({ message }) => message);

function start(change: (logs: Logs) => Logs = (logs) => logs): void {
  const { endpoint, region, userKeys } = cloud;
  output = startLogShipper({
    logDir: join(dir, 'logs'),
    workloads: ['web', 'silent'],
    instanceId: 'i-1',
    logs: change(createLogs({ endpoint, region, credentials: async () => userKeys }, GROUP)),
    wallMs: () => NOW_MS,
    log: (_level, code) => problems.push(code),
    intervalMs: 3_600_000,
  });
}

describe('the output of workloads', () => {
  it('is sent once, and the last line only when it is complete', async () => {
    appendFileSync(path(), 'of an earlier agent\n');
    start();
    appendFileSync(path(), 'one\n\ntwo\nthr');
    await output.flush();
    expect(cloud.logGroups.events(GROUP)).toEqual([
      { logStreamName: 'web/i-1', timestamp: NOW_MS, message: 'one' },
      { logStreamName: 'web/i-1', timestamp: NOW_MS, message: 'two' },
    ]);
    appendFileSync(path(), 'ee\nfour');
    await Promise.all([output.flush(), output.flush()]);
    expect(sent()).toEqual(['one', 'two', 'three']);
    await output.close();
    expect(sent()).toEqual(['one', 'two', 'three', 'four']);
  });

  it('is complete when the file is emptied', async () => {
    start();
    appendFileSync(path(), 'one\n');
    await output.flush();
    appendFileSync(path(), 'two\n');
    copyFileSync(path(), `${path()}.1`);
    truncateSync(path());
    appendFileSync(path(), 'x\n');
    await output.flush();
    expect(sent()).toEqual(['one', 'two', 'x']);
  });

  it('is sent in requests that CloudWatch accepts', async () => {
    start();
    appendFileSync(path(), `\n${'a\n'.repeat(30_000)}${'b'.repeat(300_000)}\n`);
    await output.flush();
    expect(problems).toEqual([]);
    expect(sent().filter((line) => line === 'a')).toHaveLength(30_000);
    expect(sent().join('')).toHaveLength(330_000);
  });

  it('is sent later when CloudWatch does not respond, with one warning', async () => {
    let isDown = true;
    start((logs) => ({
      ...logs,
      write: async (...call) =>
        isDown ? { kind: 'throttle', code: 'ThrottlingException', message: 'Rate exceeded' } : logs.write(...call),
    }));
    appendFileSync(path(), 'one\n');
    await output.flush();
    await output.flush();
    expect(problems).toEqual(['output-not-sent']);
    isDown = false;
    await output.flush();
    expect(sent()).toEqual(['one']);
  });
});
