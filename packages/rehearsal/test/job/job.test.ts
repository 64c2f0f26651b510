import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { RUN_MARKER } from '@synkti/emulator';
import { eventually } from '@synkti/emulator/test/eventually';
import { afterAll, afterEach, describe, expect, it, vi } from 'vitest';
import { evaluateRehearsal } from '../../src/checks/checks.ts';
import { Job } from '../../src/job/job.ts';
import { earlyJobText } from '../../src/job/job-facts.ts';
import { readJob } from '../../src/job/job-settings.ts';
import { processesOf } from '../../src/service/fixed-port.ts';
import { goodEvents, timelineOf } from '../story.ts';

const runDir = mkdtempSync(join(tmpdir(), 'job-'));
writeFileSync(join(runDir, RUN_MARKER), basename(runDir));
afterAll(() => rmSync(runDir, { recursive: true }));
afterEach(() => vi.unstubAllEnvs());

async function play(command: string, limitMs = 600_000) {
  const cloud = { runDir, environment: { AWS_ENDPOINT_URL: 'http://emulator' } };
  const context = { cloud, variables: { SYNKTI_CLUSTER: 'web' }, report: () => {} };
  const running = new Job({ command, limitMs, environment: {} }, context);
  await eventually('the end of the job', () => running.isOver);
  const job = await running.stop();
  const { checks, incidents } = evaluateRehearsal(timelineOf(goodEvents(), { job }));
  return { job, check: checks[0], incidents };
}

describe('the job of --run', () => {
  it('gets the emulator and the cluster, and no way to a real account', async () => {
    vi.stubEnv('AWS_PROFILE', 'production');
    vi.stubEnv('AWS_ENDPOINT_URL_S3', 'https://elsewhere');
    const { job, check } = await play('echo "$AWS_ENDPOINT_URL,$SYNKTI_CLUSTER,$AWS_PROFILE$AWS_ENDPOINT_URL_S3"');
    expect(job.lastLines).toEqual(['http://emulator,web,']);
    expect(check).toMatchObject({ id: 'job-succeeds', state: 'pass' });
  });

  it('fails with its exit code and the last state of its output', async () => {
    const { check } = await play(String.raw`printf '10%%\r\033[31m50%% broken' >&2; exit 3`);
    expect(check).toMatchObject({ state: 'fail', because: ['it exited with code 3. Its last output: 50% broken'] });
  });

  it('fails at its time limit, and leaves no process', async () => {
    const { check } = await play('trap "" TERM; sleep 600 & sleep 600', 100);
    expect(check?.because[0]).toContain('raise --run-limit');
    await eventually('the end of its processes', () => processesOf(basename(runDir)).length === 0);
  });

  it('gets a warning if it ends before the first loss', async () => {
    const { job, incidents } = await play('true');
    expect(earlyJobText({ ...job, endedMs: 9_000 }, incidents)).toContain('ended before the first node was lost');
    expect(earlyJobText({ ...job, endedMs: 11_000 }, incidents)).toBeNull();
  });

  it.each([
    [{ run: 'pyhton job' }, 'cannot find the program "pyhton"'],
    [{ run: 'node missing.js' }, 'cannot find the file missing.js'],
    [{ run: ' ' }, '--run is empty'],
    [{ runLimit: '1m' }, '--run-limit needs a job'],
  ])('refuses %j before the cluster starts', (flags, message) => {
    expect(() => readJob(flags, {})).toThrow(message);
  });
});
