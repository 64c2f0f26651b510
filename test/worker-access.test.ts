/** The declarations of what a function changes. The compiler checks the first test: each marked line must be an error. */

import type { ReadonlyState, ReadonlyTask, Writable, WritableTask } from '@synkti/core/tasks/worker/access';
import type { OwnedTask } from '@synkti/core/tasks/worker/running/task-state';
import type { WorkerState } from '@synkti/core/tasks/worker/state';
import { describe, expect, it } from 'vitest';
import { sources } from './sources.ts';

const workerFilesWith = (pattern: RegExp): string[] =>
  sources()
    .filter(({ path, text }) => path.startsWith('core/tasks/worker/') && pattern.test(text))
    .map(({ path }) => path.slice('core/tasks/worker/'.length))
    .sort();

describe('the fields that a function of the worker may change', () => {
  it('are only those of the protocols that it declares', () => {
    const read = (state: ReadonlyState): string => state.phase;
    const forgetRate = (state: Writable<'drain'>): void => {
      state.bytesPerSecond = null;
    };
    const cordon = (state: Writable<'node'>, tasks: readonly ReadonlyTask[]): void => {
      state.isCordoned = read(state) === 'running';
      state.nextNonce++;
      // @ts-expect-error It has not declared this protocol.
      state.newestTaskAt = 1;
      // @ts-expect-error The contents of its fields are read-only, too.
      state.reservations.clear();
      // @ts-expect-error So is a task that it only reads.
      for (const task of tasks) task.saves.nextSeq++;
      // @ts-expect-error It cannot leave the change to another function.
      forgetRate(state);
    };
    const state = { phase: 'running', reservations: new Map(), nextNonce: 1 } as WorkerState;
    cordon(state, []);
    expect(state).toMatchObject({ isCordoned: true, bytesPerSecond: null });
  });

  it('are only the parts of a task that it declares', () => {
    const postpone = (task: WritableTask<'saves'>): void => {
      task.saves.nextSeq++;
    };
    const fail = (state: ReadonlyState, task: WritableTask<'output'>): void => {
      task.output = 'failed';
      // @ts-expect-error It has not declared this part.
      task.stopReason = 'drain';
      // @ts-expect-error It cannot leave the change to another function.
      postpone(task);
      // @ts-expect-error Nor can it take the task from a state that it only reads.
      for (const other of state.tasks.values()) postpone(other);
    };
    const task = { saves: { nextSeq: 1 } } as OwnedTask;
    fail({ tasks: new Map() } as WorkerState, task);
    expect(task).toMatchObject({ output: 'failed', saves: { nextSeq: 2 } });
  });

  it('cannot be widened by taking the whole state or a whole task', () => {
    expect(workerFilesWith(/\bWorkerState\b/)).toEqual(['access.ts', 'state.ts', 'worker.ts']);
    expect(workerFilesWith(/\bOwnedTask\b/)).toEqual([
      'access.ts',
      'queue/claim.ts',
      'running/task-state.ts',
      'state.ts',
    ]);
    expect(workerFilesWith(/\bas (Writable|WritableTask|OwnedTask|any|unknown|never)\b/)).toEqual([]);
  });
});
