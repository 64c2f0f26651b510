import { BUSYBOX } from '@synkti/testing/programs';
import { expect, it, onTestFinished } from 'vitest';
import { eventually } from '../wait.ts';
import { BOTO3, type Line, startProbes } from './probes.ts';

/** With SYNKTI_TEST_REAL_TIME=true, credentials last one hour as in AWS, and the test takes a little longer than that. */
const IS_REAL_TIME = process.env.SYNKTI_TEST_REAL_TIME === 'true';
const SESSION_MS = IS_REAL_TIME ? 3_600_000 : 12_000;
const LIMIT_MS = SESSION_MS + 240_000;

it.skipIf(BUSYBOX === null || BOTO3 === null)(
  'boto3 has the role of its workload across an expiry and a restart of the agent',
  { tags: 'docker', timeout: LIMIT_MS + 60_000 },
  async () => {
    const { lines, stop } = await startProbes(SESSION_MS, IS_REAL_TIME ? 5 : 0.5);
    onTestFinished(stop);
    const until = (name: string, wanted: (line: Line) => boolean) =>
      eventually(
        () => lines(name).at(-1),
        (line) => line !== undefined && wanted(line),
        LIMIT_MS,
      );
    for (const name of ['container', 'process', 'task', 'neighbor']) await until(name, () => true);
    const [first] = lines('container');
    const agent = lines('process')[0]?.parent ?? Number.NaN;
    const killedMs = Date.now();
    process.kill(agent, 'SIGKILL');
    const restarted = await until('process', ({ parent, ms }) => parent !== agent && parent > 1 && ms > killedMs);
    // By then, all keys from before the restart have expired.
    const endMs = Math.max(killedMs, restarted?.ms ?? 0) + SESSION_MS + 2_000;
    for (const name of ['container', 'process', 'task']) {
      const last = await until(name, ({ ms }) => ms > endMs);
      expect(last?.error, name).toBeUndefined();
      expect(last).toMatchObject({
        arn: expect.stringContaining(`:assumed-role/${name}/synkti-i-`),
        region: 'us-east-1',
      });
      expect(last?.key).not.toBe(lines(name)[0]?.key);
    }
    // The same program ran in the same container all the time.
    expect(lines('container').at(-1)).toMatchObject({ host: first?.host, pid: first?.pid });
    // Calls fail only while no agent runs: it forwards them to the emulator, and short sessions need constant renewal.
    const failures = lines('container').filter(({ error }) => error !== undefined);
    expect(failures.filter(({ ms }) => ms < killedMs || ms > (restarted?.ms ?? 0) + 2_000)).toEqual([]);
    expect(new Set(lines('neighbor').map(({ error }) => error?.split(':')[0]))).toEqual(
      new Set(['NoCredentialsError']),
    );
  },
);
