import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { BOOT_TIMES_SCRIPT, bootTimesIn } from '../src/end-to-end/boot-times.ts';
import { clusterOf, runIn, runOf, stackOf } from '../src/end-to-end/names.ts';

it("recognizes a run by the name of any of its resources, but not a user's cluster with a similar name", () => {
  const run = runOf('12ab');
  const own = [
    clusterOf(run, 'job'),
    stackOf(run, 'timer'),
    `${stackOf(run, 'web')}-bucket-1`,
    `/synkti/${clusterOf(run, 'gpu')}/spec`,
  ];
  expect(own.map(runIn)).toEqual([run, run, run, run]);
  const others = ['e2e-202701-job', 'synkti-e2e-abcdef-web', `e2e-${run}-jobs`, `my-e2e-${run}-job`, ''];
  expect(others.map(runIn)).toEqual(others.map(() => null));
});

it("reads the steps of a boot from nginx's log, and leaves out those without a trace", {
  skip: process.platform !== 'linux',
}, () => {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-boot-times-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const line = (time: string, agent: string): string =>
    `2100-01-01T00:01:${time}Z 10.0.0.1 - - "GET / HTTP/1.1" 200 615 "-" "${agent}"`;
  const log = [
    line('02.500000000', 'synkti-health'),
    line('09.000000000', 'synkti-end-to-end'),
    line('10.000000000', 'synkti-end-to-end'),
  ];
  const docker = `case $1 in ps) echo c;; inspect) echo 2100-01-01T00:01:01.25Z;; logs) echo '${log.join('\n')}';; esac`;
  writeFileSync(join(folder, 'docker'), `#!/bin/sh\n${docker}\n`, { mode: 0o755 });
  const output = execFileSync('sh', ['-c', BOOT_TIMES_SCRIPT], {
    env: { PATH: `${folder}:${process.env.PATH}` },
    encoding: 'utf8',
  });
  expect(bootTimesIn(output, Date.UTC(2100, 0))).toEqual([
    ['has started its container', 61_250],
    ["gets its agent's first check", 62_500],
    ['gets its first request', 69_000],
  ]);
});
