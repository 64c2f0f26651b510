import { expect, it } from 'vitest';
import { carriedSpec, withoutContinuation } from '../../../../tasks/queue/continuation/continuation.ts';
import { taskFrom } from '../../../../tasks/queue/submission.ts';
import { wallMs } from '../../../../time.ts';

const CONTEXT = {
  wallMs: wallMs(1_000),
  newId: () => 'a',
  variable: () => undefined,
  pack: () => ({ ok: false, error: 'no folder' }) as const,
};
const read = (line: object) => taskFrom({ command: ['true'], ...line }, 'x', CONTEXT);

function specOf(line: object) {
  const task = read(line);
  if (!task.ok) throw new Error(task.error);
  return task.value;
}

it.each<[object, number | undefined, string[] | undefined]>([
  [{ gpus: '2' }, 2, undefined],
  [{ gpus: 'l4:1' }, 1, ['L4']],
  [{ gpus: 'A10G,l4, L40s,L4:4' }, 4, ['A10G', 'L4', 'L40S']],
  [{ gpus: 'L4:1,A10G:1' }, 1, ['L4', 'A10G']],
  [{ gpus: '{L4:2, a10g:2}' }, 2, ['L4', 'A10G']],
  [{ gpus: 't4g' }, 1, ['T4g']],
  [{ gpus: 'rtx pro server 6000:2' }, 2, ['RTX PRO Server 6000']],
  [{ gpus: 2, gpuModels: ['h100'] }, 2, ['H100']],
  [{ gpuModels: 'L4,T4' }, 1, ['L4', 'T4']],
  [{ gpuModels: ['L4'], gpuMemory: '4GiB' }, undefined, ['L4']],
])('reads the GPUs of %j', (line, gpus, gpuModels) => {
  const spec = specOf(line);
  expect([spec.work.gpus, spec.gpuModels, spec.requires]).toEqual([gpus, gpuModels, gpuModels && ['gpuModels']]);
});

it.each([
  ['500GiB', 500],
  ['500G', 500],
  ['500GB', 466],
  ['1MiB', 1],
  ['64TiB', 65_536],
])('reserves whole GiB for a disk of %s', (disk, diskGiB) => {
  expect(specOf({ disk })).toMatchObject({ diskGiB, requires: ['disk'] });
});

it.each<[object, string]>([
  [{ gpus: 'L4:1,T4:2' }, '"gpus" must be a number, or models and a number, such as "L4:1"'],
  [{ gpus: '{L4:2,T4}' }, '"gpus" must be a number, or models and a number'],
  [{ accelerators: 'L4:1' }, 'did you mean "gpus"?'],
  [{ disk_size: 500 }, 'did you mean "disk"?'],
  [{ gpus: 'L4:0.5' }, '"gpus" must be a number, or models and a number'],
  [{ gpus: 'L44' }, '"gpus" must be a number, or models and a number'],
  [{ gpus: 'L4:0' }, 'names GPU models, but "gpus" is 0'],
  [{ gpus: 'L4:1', gpuModels: ['T4'] }, 'has models in "gpus" and in "gpuModels"'],
  [{ gpuModels: [] }, '"gpuModels" must be'],
  [{ gpuModels: ['L4'], suspend: true }, '"suspend" cannot save the memory of a GPU'],
  [{ disk: 500 }, '"disk" must be a size with its unit'],
  [{ disk: '0GiB' }, '"disk" must be a size with its unit'],
  [{ disk: '65TiB' }, 'of at most 64 TiB'],
])('refuses %j', (line, problem) => {
  expect(read(line)).toMatchObject({ ok: false, error: expect.stringContaining(problem) });
});

it('copies the result of a continued task without its GPU and its disk, and gives them back to a retry', () => {
  const task = specOf({ gpus: 'L4:1', disk: '500GiB' });
  const copy = carriedSpec(task, { id: 'old', sources: [] }, []);
  expect([copy.gpuModels, copy.diskGiB]).toEqual([undefined, undefined]);
  expect(withoutContinuation(copy)).toEqual(task);
});
