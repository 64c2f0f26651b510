import { SPEC } from '@synkti/core/test/tasks/worker/samples';
import { expect, it } from 'vitest';
import { ExecutionInputs } from '../../../tasks/execution/execution-inputs.ts';
import type { ExecutionContext } from '../../../tasks/execution/execution-options.ts';

const CHECKPOINT = { folder: 'state', intervalMs: null, notify: { by: 'none' } } as const;

it.each([
  ['ordinary checkpoints', { checkpoint: CHECKPOINT }, '1'],
  ['pauses', { checkpoint: { ...CHECKPOINT, pause: true } }, undefined],
  ['suspend', { checkpoint: CHECKPOINT, suspend: true }, undefined],
])('sets PYTHONUNBUFFERED only if a task is never stopped: %s', async (_, change, value) => {
  const options = { spec: { ...SPEC, ...change }, environment: {}, workload: { environment: {} }, nowMs: () => 0 };
  const inputs = new ExecutionInputs(options as unknown as ExecutionContext, new AbortController().signal);
  expect((await inputs.sharedVariables()).PYTHONUNBUFFERED).toBe(value);
});
