import { expect, it } from 'vitest';
import type { TaskSpec } from '../../tasks/queue/task.ts';
import { DATA_BUCKETS, violatedRule } from '../../tasks/rules.ts';

const task = (fields: Partial<TaskSpec>): TaskSpec =>
  ({ work: { kind: 'process', command: ['true'] }, data: [], ...fields }) as TaskSpec;

it.each([
  ['s3://datasets', true],
  ['s3://datasets/images', true],
  ['s3://cluster/tasks/outputs/train.1/2/', true],
  ['s3://datasets-private/images', false],
  ['s3://weights/llama', false],
  ['s3://cluster', false],
  ['s3://cluster/final-logs', false],
  ['s3://cluster/tasks/../final-logs', false],
])('allows the data %s: %s', (url, isAllowed) => {
  const one = task({ data: ['s3://datasets/a', url] });
  const violation = violatedRule(one, { environment: { [DATA_BUCKETS]: 'other datasets' } }, 'cluster');
  expect(violation).toEqual(isAllowed ? null : expect.stringContaining(`needs the data ${url},`));
  expect(violatedRule(one, { environment: {} })).toBeNull();
});

it('gives a container only the GPUs that are meant for tasks', () => {
  const one = task({ work: { kind: 'container', image: 'a', args: [], gpus: 1 } });
  expect(violatedRule(one, { environment: {}, gpuMemoryMiB: 0 })).toContain('needs a GPU');
  expect(violatedRule(one, { environment: {}, gpuMemoryMiB: 1_024 })).toBeNull();
});
