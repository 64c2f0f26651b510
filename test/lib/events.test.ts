import { EVENTS } from '@synkti/core/fallback/cluster-events';
import { type CfnElement, aws_sqs as sqs, aws_events_targets as targets } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { expect, it } from 'vitest';
import { EVENT_NAMES } from '../../lib/events.ts';
import { SynktiCluster } from '../../lib/index.ts';
import { newStack, WEB } from './synth.ts';

it('sends the events of one cluster to a target', () => {
  const { stack, vpc } = newStack();
  const cluster = new SynktiCluster(stack, 'Web', { vpc, workload: WEB, clusterName: 'web' });
  const rule = cluster.onEvent('NodeReplaced', {
    target: new targets.SqsQueue(new sqs.Queue(stack, 'Queue')),
    eventPattern: { detail: { cause: ['interruption'] } },
  });
  SynktiCluster.fromClusterName(stack, 'Other', 'other').onEvent('SlotEmpty');
  const template = Template.fromStack(stack);
  template.hasResourceProperties('AWS::Events::Rule', {
    EventPattern: {
      source: ['synkti'],
      'detail-type': ['NodeReplaced'],
      detail: { cluster: ['web'], cause: ['interruption'] },
    },
    Targets: [{ Arn: { 'Fn::GetAtt': ['Queue4A7E3555', 'Arn'] }, Id: 'Target0' }],
  });
  template.hasResourceProperties('AWS::Events::Rule', { EventPattern: { detail: { cluster: ['other'] } } });
  expect(rule.node.path).toBe('Test/Web/OnNodeReplaced');
  // CloudFormation deletes the rule with the policy of the queue, not after the nodes.
  const [slots] = Object.values(template.findResources('Custom::SynktiSlots'));
  expect(slots?.DependsOn).not.toContain(stack.getLogicalId(rule.node.defaultChild as CfnElement));
});

it('rejects an unknown event and lists the names', () => {
  const { stack, vpc } = newStack();
  const cluster = new SynktiCluster(stack, 'Web', { vpc, workload: WEB });
  expect(() => cluster.onEvent('NodeReplaces')).toThrow(
    'Test/Web has no event "NodeReplaces". Use one of these names: NodeInterrupted, NodeReplaced, SlotEmpty,',
  );
});

it('knows all events that the functions publish', () => {
  expect(EVENT_NAMES).toEqual(EVENTS);
});
