import { expect, it } from 'vitest';
import { withMemoryProblem } from '../../../../agent/tasks/program/out-of-memory.js';

it.each([
  [null, 'SIGKILL', true, true],
  [137, null, true, true],
  [null, 'SIGKILL', false, false],
  [1, null, true, false],
])(
  'exit code %s, signal %s, a kill by the kernel: %s; lack of memory is named: %s',
  (exitCode, signal, hasKilled, isNamed) => {
    const { problem } = withMemoryProblem({ exitCode, signal, problem: null }, hasKilled);
    expect(problem?.includes('out of memory') ?? false).toBe(isNamed);
  },
);
