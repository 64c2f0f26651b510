/**
 * Runs a program plainly and as a task, and requires the same output and exit code. The task is saved every second:
 *
 *     first node     the program is busy -> a save -> the interruption
 *     second node    the program is busy -> a save -> the release -> its end
 *
 * The second save matters most for ordinary checkpoints, because only the last execution delivers the output.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { contents, openBucket } from '@synkti/agent/test/tasks/world';
import { lastLineInTail } from '@synkti/aws/tasks/result';
import type { Lease } from '@synkti/core/tasks/queue/task';
import { expect, type TestContext } from 'vitest';
import { Machine, type Node } from './machine.ts';
import { lookAt } from './onlooker.ts';
import { COMMAND, DATA, type Program } from './programs.ts';
import { type SubmittedTask, submit } from './queue.ts';

export const MODES = {
  checkpoint: { checkpoint: { folder: 'state', interval: '1s', notify: 'none' } },
  suspend: { suspend: true, suspendInterval: '1s' },
};
export type Mode = keyof typeof MODES;

interface Comparison {
  readonly program: Program;
  readonly mode: Mode;
  readonly isFaithful: boolean;
  /** If true, `tasks exec` and `tasks get --live --follow` look at the task all the time. */
  readonly isLookedAt?: boolean;
}

const POLL_MS = 250;
/** A task that waits for a save gives up after this many failures. */
const MAX_FAILED_SAVES = 10;
/** This limit only ends a program that hangs, and does so with its log. */
const HANG_MS = 600_000;
/** A comparison has a plain run and two nodes. */
export const TIMEOUT_MS = 3 * HANG_MS;
/** helpers/run logs this line. */
const START_LINE = /^The program starts\.$/gm;
/** On a busy machine, a save misses its interval of a second. The manual says that the log then gets such a line. */
const CHECKPOINT_LINES = /synkti: The checkpoint is (not )?saved.*\n/g;
const REASON = /^synkti: (The last state of the program is not saved|.*(starts over|older image)).*/im;

/** The plain run of each program, which both modes share. */
const plainRuns = new Map<string, ReturnType<typeof runPlainly>>();

async function runPlainly(machine: Machine, { files, traits, exitCode: expected }: Program) {
  const hasInputs = traits.includes('has-inputs');
  const command = hasInputs ? ['env', 'TOKEN=the value of TOKEN', ...COMMAND] : COMMAND;
  const data = Object.fromEntries(Object.entries(hasInputs ? DATA : {}).map(([path, text]) => [`data/${path}`, text]));
  const { exitCode, log, outputFolder } = await machine.runPlainly(command, { ...files, ...data, released: '' });
  const output = contents(outputFolder);
  expect(output.stdout, `The plain run must print a result. Its log:\n${log}`).not.toBe('');
  expect(exitCode, `The plain run has failed. Its log:\n${log}`).toBe(expected);
  // A task that has failed uploads no output.
  return { exitCode, output: exitCode === 0 ? output : {} };
}

/** Returns why the task did not continue where it was, or null if it did or has ordinary checkpoints. */
export async function compare(comparison: Comparison, { onTestFinished }: TestContext): Promise<string | null> {
  const { program, mode, isFaithful } = comparison;
  const [bucket, machine] = [await openBucket(), new Machine(isFaithful)];
  onTestFinished(() => machine.close().finally(() => bucket.close()));
  const key = `${program.name} ${isFaithful}`;
  if (!plainRuns.has(key)) plainRuns.set(key, runPlainly(machine, program));
  const plain = await plainRuns.get(key);

  const checkpoint = mode === 'checkpoint' && {
    checkpoint: {
      ...MODES.checkpoint.checkpoint,
      ...(program.traits.includes('saves-beside') && { folder: '.' }),
      // A simple machine can be a Mac, where the agent must assume that each program has a handler.
      ...(isFaithful && !program.traits.includes('catches-signal') && { notify: 'signal' }),
    },
  };
  const line = { command: COMMAND, output: 'out', retries: 0, ...MODES[mode], ...checkpoint };
  const task = program.traits.includes('has-inputs')
    ? await submit(bucket, { ...line, secrets: { TOKEN: null } }, program.files, machine.write('data', DATA))
    : await submit(bucket, line, program.files);
  const mustContinue = mode === 'suspend' && program.traits.includes('continues');
  const mustSave = mode === 'checkpoint' || mustContinue;
  const first = await machine.startNode(bucket, mode === 'suspend');
  const onlooker = comparison.isLookedAt ? lookAt(bucket, task.id, machine.write('copy', {})) : null;
  onTestFinished(() => onlooker?.close());
  const watched = { ...task, awaited: onlooker?.awaited ?? (() => null) };
  let lease = await follow(first, watched, mustSave, first.interrupt, ({ state }) => state !== 'held');
  const second = lease.state === 'free' ? await machine.startNode(bucket, mode === 'suspend') : null;
  if (second !== null) lease = await follow(second, watched, mustSave, release, hasEnded);

  const log = await task.log(lease);
  const context = `The task's log:\n${log}\n`;
  const result = { exitCode: lease.attempts.at(-1)?.exitCode, output: await task.output(lease) };
  expect(result, context).toEqual(plain);
  expect(lease.attempts[0]?.end, context).toBe('interrupted');
  if (program.traits.includes('logs-result')) {
    const printed = plain?.output.stdout ?? '';
    expect(log.replace(CHECKPOINT_LINES, '').slice(-printed.length), context).toBe(printed);
    expect(lastLineInTail(lease).line, context).toBe(printed.split('\n').at(-1));
  }
  if (program.traits.includes('writes-result')) expect(lease.resultFile?.text, context).toBe(plain?.output.stdout);
  const startCount = log.match(START_LINE)?.length;
  const restored = second?.log().find(({ code }) => code === 'task-started')?.fields.restored;
  if (mode === 'checkpoint') {
    expect({ startCount, restored }, context).toEqual({ startCount: 2, restored: expect.any(String) });
    const { signaled } = lease.attempts[0] ?? {};
    expect(signaled !== undefined, `SIGUSR1 went to ${signaled}`).toBe(program.traits.includes('notified'));
    if (program.traits.includes('resumes')) expect(log).toMatch(/^resumes at [1-9]/m);
    return null;
  }
  const reason = REASON.exec(log)?.[0] ?? null;
  if (mustContinue) expect(reason, context).toBeNull();
  // Without a reason, the log must have the program's only start.
  if (reason === null)
    expect({ startCount, restored }, context).toEqual({ startCount: 1, restored: expect.any(String) });
  return reason;
}

const hasEnded = ({ state }: Lease): boolean => state === 'done' || state === 'failed';
const release = (workFolder: string): void => writeFileSync(join(workFolder, 'released'), '');

/**
 * Follows a task on a node until `isOver`, and then closes the node. It calls `act` once for each execution, after a save
 * that began while the program was busy.
 * @param mustSave false if an attempt to save is enough
 */
async function follow(
  node: Node,
  task: SubmittedTask & { awaited(fencingToken: number): string | null },
  mustSave: boolean,
  act: (workFolder: string) => void,
  isOver: (lease: Lease) => boolean,
): Promise<Lease> {
  /** When each execution was first seen to be busy, or infinity after the action. */
  const busySinceMs = new Map<unknown, number>();
  let lease: Lease | null = null;
  for (const untilMs = performance.now() + HANG_MS; performance.now() < untilMs; await sleep(POLL_MS)) {
    const fencingToken = node.log().findLast(({ code }) => code === 'task-started')?.fields.fencingToken;
    lease = await task.lease();
    if (lease !== null && isOver(lease)) {
      await node.close();
      return lease;
    }
    const workFolder = [`running/${task.id}`, `tasks/${task.id}.1.${fencingToken}`]
      .map((home) => join(node.stateDir, home, 'work'))
      .find((folder) => existsSync(join(folder, 'busy')));
    if (fencingToken === undefined || fencingToken !== lease?.fencingToken || workFolder === undefined) continue;
    if (task.awaited(lease.fencingToken) !== null) continue;
    const sinceMs = busySinceMs.get(fencingToken) ?? Date.now();
    busySinceMs.set(fencingToken, sinceMs);
    const saves = node.log().filter(({ code, fields, atMs }) => {
      const isSave = code === 'checkpoint-saved' || code === 'checkpoint-not-saved';
      return isSave && !fields.last && atMs - Number(fields.uploadMs ?? fields.tookMs) >= sinceMs;
    });
    if (saves.some(({ code }) => code === 'checkpoint-saved' || !mustSave)) {
      busySinceMs.set(fencingToken, Number.POSITIVE_INFINITY);
      act(workFolder);
    } else if (saves.length >= MAX_FAILED_SAVES) throw new Error(`No save succeeds: ${saves.at(-1)?.fields.why}`);
  }
  const logPath = join(node.stateDir, 'tasks', `${task.id}.1.${lease?.fencingToken}`, 'task.log');
  const log = await readFile(logPath, 'utf8').catch(String);
  const awaited = task.awaited(lease?.fencingToken ?? 0) ?? 'the task';
  throw new Error(
    `The test still waits for ${awaited}. The task's log:\n${log}\nThe agent's log ends with ${JSON.stringify(node.log().slice(-5))}`,
  );
}
