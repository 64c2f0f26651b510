import { expect, it } from 'vitest';
import { metadataOf } from '../../../tasks/queue/metadata.ts';
import type { TaskSpec } from '../../../tasks/queue/task.ts';

it('takes damaged metadata for absent', () => {
  const spec = {
    labels: 7,
    runPlace: { root: 1, directory: 's' },
    runWarnings: { texts: [1] },
    runSettings: { cpus: 2 },
  };
  expect(metadataOf(spec as unknown as TaskSpec)).toEqual({
    runPlace: { directory: 's' },
    runWarnings: {},
    runSettings: { cpus: 2 },
  });
});
