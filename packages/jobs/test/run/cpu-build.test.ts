import { expect, it } from 'vitest';
import { checkLockedCpuBuild } from '../../src/run/diagnosis/cpu-build.ts';

it.each([
  [1, ['2.9.0', '2.9.0+cpu'], true],
  [0, ['2.9.0+cpu'], false],
  [1, ['2.9.0'], false],
  [1, ['2.9.0+cpu', '2.9.0+cu128'], false],
])('with %i GPUs and the locked versions %j, notes a CPU build: %s', (gpus, versions, isNoted) => {
  const lock = { name: 'uv.lock', versions: new Map([['torch', versions]]) };
  const advice = checkLockedCpuBuild({
    task: { work: { gpus }, gpuMemoryMiB: 0 },
    draft: { packages: { lock } },
  } as never);
  expect(advice).toEqual(
    isNoted ? expect.objectContaining({ text: expect.stringContaining('torch 2.9.0+cpu') }) : null,
  );
});
