import { aws_s3 as s3 } from 'aws-cdk-lib';
import { expect, it } from 'vitest';
import { DATA_BUCKETS } from '../../core/tasks/rules.js';
import { Workload } from '../../lib/index.js';
import { newStack } from './synth.js';

it('the spec names the data buckets of tasks, also if there are none, because nodes accept any without the variable', () => {
  const { stack } = newStack();
  const dataBuckets = ['images', 'labels'].map((name) => s3.Bucket.fromBucketName(stack, name, name));
  expect(Workload.tasks({ dataBuckets })._written([]).environment).toEqual({ [DATA_BUCKETS]: 'images labels' });
  expect(Workload.tasks()._written([]).environment).toEqual({ [DATA_BUCKETS]: '' });
});
