import type { TaskView } from '@synkti/aws/tasks/view';
import type { WaitReason } from '@synkti/client/view';
import { describe, expect, it } from 'vitest';
import { waitReporter } from '../../src/tasks/wait-reasons.ts';

const taskOf = (id: string, change: object = {}): TaskView =>
  ({ id, state: 'waiting', submittedMs: 0, lease: null, ...change }) as TaskView;
const LAUNCHING: WaitReason = { kind: 'launching', text: 'A node is being launched.', needsAction: false };
const QUOTA: WaitReason = { kind: 'quota', text: 'No quota.', needsAction: true };

/** Polls every two seconds, as `submit --wait` does. */
async function poll(seconds: number, reasonAt: (second: number) => WaitReason, tasks = [taskOf('a')]) {
  const lines: string[] = [];
  let [second, looks] = [0, 0];
  const report = waitReporter(async () => {
    looks++;
    return reasonAt(second);
  });
  for (; second <= seconds; second += 2) {
    const line = await report(tasks, 1_000 * second);
    if (line !== null) lines.push(`${second} ${line}`);
  }
  return { lines, looks };
}

describe('the reasons of followed tasks', () => {
  it('appear when they are known and when they change, with about two looks a minute', async () => {
    const { lines, looks } = await poll(3_600, (second) => (second < 15 ? LAUNCHING : QUOTA));
    expect(lines).toEqual(['10 a is waiting. A node is being launched.', '20 a is waiting. No quota.']);
    expect(looks).toBeLessThan(130);
  });

  it('cost no request if the tasks start soon, or run', async () => {
    expect((await poll(8, () => QUOTA)).looks).toBe(0);
    expect((await poll(60, () => QUOTA, [taskOf('a', { state: 'running' })])).looks).toBe(0);
  });

  it('are not repeated for other counts, and rarely if they alternate', async () => {
    const full = (second: number): WaitReason => ({ kind: 'no-room', text: `${second} ahead.`, needsAction: false });
    expect((await poll(3_600, full)).lines).toHaveLength(1);
    const { lines } = await poll(3_600, (second) => (second % 60 < 30 ? LAUNCHING : QUOTA));
    expect(lines.length).toBeGreaterThan(2);
    expect(lines.length).toBeLessThanOrEqual(12);
  });

  it('concern a task that waits for a node rather than for that task', async () => {
    const { lines } = await poll(10, () => QUOTA, [taskOf('second', { blocked: {} }), taskOf('first')]);
    expect(lines).toEqual(['10 first is waiting. No quota.']);
  });

  it('follow later if a look fails', async () => {
    const { lines } = await poll(30, (second) => {
      if (second < 15) throw new Error('Throttled.');
      return QUOTA;
    });
    expect(lines).toEqual(['20 a is waiting. No quota.']);
  });
});
