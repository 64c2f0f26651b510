/** CloudFormation's requests to the lifecycle function. */
import { expect } from 'vitest';
import { createLifecycleHandler } from '../lifecycle.ts';
import { CONTEXT, type World } from './world.ts';

export const stack = (type: string, more: object = {}) => ({
  RequestType: type,
  ResponseURL: 'http://127.0.0.1/answer',
  StackId: 'arn:aws:cloudformation:us-east-1:123456789012:stack/s/0',
  RequestId: 'r1',
  LogicalResourceId: 'Slots',
  ResourceType: 'Custom::SynktiSlots',
  ResourceProperties: { ClusterUid: 'e1' },
  ...more,
});

/** The responses to CloudFormation. */
export async function answerOf(world: World, request: object): Promise<Record<string, unknown>> {
  const answers: string[] = [];
  await createLifecycleHandler(world.parts, async (_url, body) => {
    answers.push(body);
  })(request, CONTEXT);
  expect(answers).toHaveLength(1);
  return JSON.parse(answers[0] ?? '');
}
