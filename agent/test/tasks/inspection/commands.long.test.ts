/** Commands in a running task, from the client through the emulator's S3 to the real host. */

import { MAX_OUTPUT_BYTES } from '@synkti/core/tasks/inspection/protocol';
import { BUSYBOX } from '@synkti/testing/programs';
import { describe, it } from 'vitest';
import { createEngine } from '../../../drivers/docker-engine.ts';
import { hasExited, processStat } from '../../../drivers/process-group.ts';
import { buildImage } from '../../drivers/engine.ts';
import { eventually } from '../../wait.ts';
import { contents } from '../world.ts';
import { runTask, WAIT } from './lab.ts';

const IDLE = { command: ['sh', '-c', WAIT] };
/** It leaves the process group, loses its parent, and has no variables. */
const DAEMON = '(env -i setsid sleep 600 & echo $!)';
function runs(pid: string): boolean {
  const stat = processStat(Number(pid));
  return stat !== null && !hasExited(stat);
}

describe.skipIf(process.platform !== 'linux').concurrent('a command', () => {
  it('has the surroundings of the task, and leaves only a note', async (context) => {
    const { expect } = context;
    const show = 'pwd -P; id; env | grep -v "^_=\\|^SHLVL" | sort';
    const { exec, cluster, reaches } = await runTask(context, {
      command: ['sh', '-c', `(${show}) > a; mv a seen; ${WAIT}`],
    });
    const compared = await exec(
      `until [ -e seen ]; do sleep 0.1; done; (${show}) | diff - seen; cat /proc/self/oom_score_adj`,
    );
    expect(compared.stdout).toBe('1000\n');
    expect(await exec(String.raw`cat; printf '\377\0'; echo e > /dev/stderr; exit 7`)).toMatchObject({
      stdout: '\xff\0',
      stderr: 'e\n',
      exitCode: 7,
      problem: null,
    });
    expect((await exec('kill $$')).exitCode).toBe(143);
    expect(runs((await exec(DAEMON)).stdout)).toBe(false);
    // A process that changes its limit loses its mark, but stays in the group.
    const unmarked = (await exec('ulimit -m 1000000; sleep 600 & echo $!')).stdout;
    await expect.poll(() => runs(unmarked)).toBe(false);
    expect((await exec('touch go; sleep 600')).problem).toMatch(/cut off in job, because the task's program has ended/);
    expect((await reaches('done'))?.tail).toBe('');
    const notes = await cluster.bucket.text('tasks/logs/job.1/1.notes');
    expect(notes).toMatch(/^Command 3 of tasks exec, .* UTC: "kill \$\$"\nCommand 4 .*\nCommand 5 /m);
    expect(cluster.bucket.keys('inspection/').filter((key) => !/claims|bell/.test(key))).toEqual([]);
    await expect(exec('true')).rejects.toThrow('is done, so it no longer runs');
  });

  it('ends at its limits, and when its user gives up', async (context) => {
    const { expect } = context;
    const { exec, start } = await runTask(context, IDLE);
    expect(await exec('trap "" TERM; sleep 600', 200)).toMatchObject({ reason: 'timeout', exitCode: null });
    const flood = await exec('yes');
    expect([flood.stdout.length, flood.problem]).toEqual([MAX_OUTPUT_BYTES, expect.stringContaining('exceeds 16 MiB')]);
    const user = new AbortController();
    const command = start(`${DAEMON}; sleep 600`, undefined, user.signal);
    const pid = await command.printed();
    expect(runs(pid)).toBe(true);
    user.abort();
    expect((await command.ended).problem).toMatch(/was cut off.*canceled/);
    await expect.poll(() => runs(pid)).toBe(false);
  });

  it("gives way to a drain without getting the task's signals", async (context) => {
    const { expect } = context;
    const script = `trap 'echo task >> $DIARY' USR1; trap '' TERM; echo ready >> $DIARY; ${WAIT}`;
    const { start, exec, node, cluster } = await runTask(context, { command: ['sh', '-c', script], checkpoint: 'ck' });
    await eventually(() => cluster.diary().length, Boolean);
    const command = start(`trap 'echo command >> $DIARY' USR1 TERM; echo $$; ${WAIT}`);
    const pid = await command.printed();
    node.interrupt();
    expect((await command.ended).problem).toMatch(/cut off.*being stopped or moved/);
    expect(runs(pid)).toBe(false);
    expect((await exec('echo late >> $DIARY')).problem).toMatch(/did not run/);
    await expect.poll(cluster.diary).toEqual(['ready', 'task']);
    expect(await cluster.bucket.text('tasks/logs/job.1/1.notes')).not.toContain('late');
  });

  it.skipIf(BUSYBOX === null)(
    'runs in the container, whose task outlives its lack of memory',
    { tags: ['docker'] },
    async (context) => {
      const { expect } = context;
      const args = ['sh', '-c', `cd $SYNKTI_OUTPUT_DIR; held=$(seq 1500000); echo ready; touch ready; ${WAIT}`];
      const line = { image: buildImage('synkti-test/inspected:1'), args, output: 'out', memory: '64MiB' };
      const { exec, get, folder, reaches } = await runTask(context, line, {
        engine: () => createEngine('/var/run/docker.sock'),
      });
      const first = await exec(
        'cd $SYNKTI_OUTPUT_DIR; until [ -e ready ]; do sleep 0.1; done; cat /index.html; echo e >&2; exit 3',
      );
      expect(first).toMatchObject({ stdout: 'ok\n', stderr: 'e\n', exitCode: 3 });
      expect((await exec('(sleep 601 &); sleep 601', 1_000)).reason).toBe('timeout');
      expect((await exec('cat /proc/[0-9]*/cmdline')).stdout).not.toContain('601');
      expect((await exec('x=x; while :; do x=$x$x; done')).exitCode).toBe(137);
      await get('/synkti/output');
      expect(contents(`${folder}/out`)).toEqual({ ready: '' });
      expect((await exec('touch /synkti/output/go; sleep 600')).exitCode).not.toBe(0);
      expect((await reaches('done'))?.tail).toBe('ready\n');
    },
  );
});
