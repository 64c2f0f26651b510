import { parseSpec } from '@synkti/core/spec/parse';
import { aws_s3 as s3, aws_sqs as sqs } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { expect, it } from 'vitest';
import { sqsWorker } from '../../examples/cdk/sqs-worker.ts';
import { Scaling, SynktiCluster, Workload } from '../../lib/index.ts';
import { deployed } from './resolve.ts';
import { complaints, newStack } from './synth.ts';

function workers(messagesPerNode = 10) {
  const { stack, vpc } = newStack();
  const queue = sqs.Queue.fromQueueArn(stack, 'Queue', 'arn:aws:sqs:eu-west-1:111122223333:orders');
  const cluster = new SynktiCluster(stack, 'Web', {
    vpc,
    capacity: { min: 0, max: 5 },
    scaling: Scaling.sqs(queue, { messagesPerNode }),
    workload: Workload.process({ command: ['worker'] }),
  });
  return { stack, cluster };
}

function targetsIn(template: Template) {
  const { Resources } = template.toJSON();
  const [, spec] =
    Object.entries(template.findResources('AWS::SSM::Parameter')).find(([id]) => id.startsWith('WebSpec')) ?? [];
  const text = deployed(spec?.Properties.Value, Resources);
  const parsed = parseSpec(text);
  if (!parsed.ok) throw new Error(parsed.error);
  // `synkti scale` writes the parsed form back.
  expect(parseSpec(JSON.stringify(parsed.value))).toEqual(parsed);
  return { stored: JSON.parse(text).scaling.targets, read: parsed.value.scaling?.targets };
}

it('scales to zero, and lets the nodes and the reconciler read the length of the queue', () => {
  const { stack } = workers();
  const template = Template.fromStack(stack);
  expect(complaints(stack)).toEqual([]);
  const { stored, read } = targetsIn(template);
  expect(read).toEqual([{ metric: 'sqs', perNode: 10 }]);
  // Earlier releases need a target, and one that they know.
  expect(stored).toMatchObject([{ metric: 'gpu' }]);
  const readers = Object.entries(template.findResources('AWS::IAM::Policy'))
    .filter(([, policy]) => JSON.stringify(policy).includes(':orders'))
    .map(([id]) => /NodePolicy|Reconciler/.exec(id)?.[0]);
  expect(readers.sort()).toEqual(['NodePolicy', 'Reconciler']);
  template.hasResourceProperties('AWS::Events::Rule', { ScheduleExpression: 'rate(1 minute)' });
});

it('comes after the targets that earlier releases know', () => {
  const { stack, cluster } = workers();
  cluster.addScaling(Scaling.cpu(60));
  const { stored, read } = targetsIn(Template.fromStack(stack));
  expect(stored).toEqual([{ metric: 'cpu', perNode: 60 }]);
  expect(read).toEqual([...stored, { metric: 'sqs', perNode: 10 }]);
});

it('reports mistakes', () => {
  expect(complaints(workers(0).stack).join()).toContain('The target of Scaling.sqs is 0');
  expect(() => Scaling.sqs('orders' as never, { messagesPerNode: 1 })).toThrow('needs a queue');
});

it('has an example without warnings', () => {
  const { stack, vpc } = newStack();
  sqsWorker(stack, { vpc, queue: new sqs.Queue(stack, 'Queue'), results: new s3.Bucket(stack, 'Results') });
  expect(complaints(stack)).toEqual([]);
});
