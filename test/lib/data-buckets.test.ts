import { DATA_BUCKETS } from '@synkti/core/tasks/rules';
import { aws_s3 as s3 } from 'aws-cdk-lib';
import { expect, it } from 'vitest';
import { Workload } from '../../lib/index.ts';
import { newStack } from './synth.ts';

it('the spec names the data buckets of tasks, also if there are none, because nodes accept any without the variable', () => {
  const { stack } = newStack();
  const dataBuckets = ['images', 'labels'].map((name) => s3.Bucket.fromBucketName(stack, name, name));
  expect(Workload.tasks({ dataBuckets })._written([]).environment).toEqual({ [DATA_BUCKETS]: 'images labels' });
  expect(Workload.tasks()._written([]).environment).toEqual({ [DATA_BUCKETS]: '' });
});
