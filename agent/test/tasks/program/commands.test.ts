/** What a command of `tasks exec` has in common with the program beside it, and what not. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { ON_LINUX } from '@synkti/testing/programs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { readTail } from '../../../drivers/log-file.ts';
import { processStat, readProcFile } from '../../../drivers/process-group.ts';
import type { Commands } from '../../../tasks/program/commands.ts';
import { startProcess } from '../../../tasks/program/program.ts';
import { eventually } from '../../wait.ts';
import { newRoot } from '../world.ts';

const WAITING = ['sh', '-c', 'echo $$ $CUDA_VISIBLE_DEVICES; exec sleep 600'];
/** The end of a task kills all processes of its user, so no other test may have the same. */
const user = process.getuid?.() === 0 ? 900_000_000 + process.pid : null;

async function startTask() {
  const stateDir = newRoot();
  const logPath = join(stateDir, 'log');
  const environment = { CUDA_VISIBLE_DEVICES: '3' };
  const started = await startProcess({
    command: WAITING,
    cwd: '/',
    environment,
    user,
    logPath,
    stateDir,
    memoryMiB: 1,
  });
  if (!started.ok) throw new Error(started.error.reason);
  const program = started.value;
  const commands = program.commands as Commands;
  onTestFinished(async () => {
    program.stop(0);
    await program.ended;
    rmSync(stateDir, { recursive: true });
  });
  const pid = await eventually(async () => Number.parseInt((await readTail(logPath)).tail, 10), Boolean);
  const start = () =>
    new Promise<string>((resolve) =>
      commands.run(WAITING, (_, bytes) => resolve(String(bytes)), new AbortController()),
    );
  return { program, commands, pid, start };
}

describe('a command', ON_LINUX, () => {
  it('has the GPUs of the task, but not its pauses, and lowers its score for a lack of memory', async () => {
    const { program, commands, pid, start } = await startTask();
    const score = (): number => Number(readProcFile(pid, 'oom_score_adj'));
    const sampled = () =>
      eventually(
        () => program.sampleUsage() && score(),
        (value) => Number(value) > 950,
      );
    await sampled();
    const [other = 0, gpu] = (await start()).split(' ').map(Number);
    expect([gpu, score() <= 900]).toEqual([3, true]);
    const pause = await program.writers.pause();
    await expect.poll(() => processStat(pid)?.state).toBe('T');
    expect(processStat(other)?.state).not.toBe('T');
    await pause.resume();
    await commands.close();
    await sampled();
  });

  it('is refused beside eight others, and during an image', async () => {
    const { commands, start } = await startTask();
    const run = () => commands.run(['true'], () => {}, new AbortController());
    await Promise.all(Array.from({ length: 8 }, start));
    expect(await run()).toEqual({ reason: 'refused', why: '8 commands already run in the task' });
    await commands.forbid('image');
    expect(await run()).toEqual({ reason: 'refused', why: 'image' });
    commands.allow('image');
    await expect.poll(run).toEqual({ reason: 'done', exitCode: 0 });
  });
});
