import { afterEach, describe, expect, test } from 'vitest';
import { deploy } from '../../src/cloudformation/deploy.ts';
import { eventually } from '../eventually.ts';
import { signedFetch } from '../sign.ts';
import { startWorld, type World } from './world.ts';

/** Events from a rule through a queue with a delay to a function, and their failures. */
let world: World;

afterEach(() => world.stop());

const PATTERN = JSON.stringify({ source: ['me'] });

function putRule(targets: readonly { arn: string; deadLetterArn?: string }[], schedule: string | null = null): void {
  const { bus } = world.cloud;
  const rule = bus.putRule({
    Name: 'rule',
    ...(schedule === null ? { EventPattern: PATTERN } : { ScheduleExpression: schedule }),
    State: 'ENABLED',
  });
  bus.putTargets(
    rule,
    targets.map(({ arn, deadLetterArn: Arn }, i) => ({ Id: String(i), Arn: arn, DeadLetterConfig: { Arn } })),
  );
}

/** Publishes an event with user keys. */
async function publish(detail: object): Promise<void> {
  await signedFetch({
    url: world.cloud.endpoint,
    service: 'events',
    keys: world.cloud.userKeys,
    headers: {
      'x-amz-target': 'AWSEvents.PutEvents',
      'content-type': 'application/x-amz-json-1.1',
    },
    body: JSON.stringify({ Entries: [{ Source: 'me', DetailType: 't', Detail: JSON.stringify(detail) }] }),
  });
}

const invocations = () => world.events.flatMap((event) => (event.type === 'invocation' ? [event] : []));

/** Reports the failure of each message that requests it. */
const PICKY = `export const handler = async ({ Records }) => ({
  batchItemFailures: Records.filter(({ body }) => JSON.parse(body).detail.bad).map(({ messageId }) => ({ itemIdentifier: messageId })),
});`;

describe('events for functions', () => {
  test('are delayed, and only failed ones are delivered again, up to the dead-letter queue', async () => {
    world = await startWorld({ timeScale: 0.02 });
    const { queues } = world.cloud;
    const dead = queues.create('dead');
    const queue = queues.create('events', {
      DelaySeconds: 20,
      VisibilityTimeout: 30,
      RedrivePolicy: { deadLetterTargetArn: dead.arn, maxReceiveCount: 2 },
    });
    world.permit(queue.arn, 'sqs:SendMessage');
    const functionArn = await world.create('picky', PICKY, { Timeout: 5 });
    world.cloud.mapQueue({
      EventSourceArn: queue.arn,
      FunctionName: functionArn,
      FunctionResponseTypes: ['ReportBatchItemFailures'],
    });
    putRule([{ arn: queue.arn }]);
    const startedMs = performance.now();
    await publish({ bad: false });
    await publish({ bad: true });
    await eventually(
      'both are in the queue',
      () => queues.counts(queue.name).delayed === 2 || invocations().length > 0,
    );
    await eventually('the failing message is in the dead-letter queue', () => queues.counts(dead.name).visible === 1);
    // The queue's delay of 20 s, at the time scale.
    expect(performance.now() - startedMs).toBeGreaterThan(400);
    expect(queues.counts(queue.name)).toEqual({ visible: 0, inFlight: 0, delayed: 0 });
    const [letter] = await queues.receive(dead.name, { max: 10 });
    expect(JSON.parse(letter?.body ?? '')).toMatchObject({ source: 'me', detail: { bad: true } });
    expect(world.events).toContainEqual(
      expect.objectContaining({ type: 'dead-letter', from: queue.arn, to: dead.arn }),
    );
    expect(invocations().every(({ error }) => error === null)).toBe(true);
  });

  test('need a role with permission to read the queue', async () => {
    world = await startWorld();
    const { cloud } = world;
    const queue = cloud.queues.create('events');
    const functionArn = await world.create('picky', PICKY);
    cloud.iam.createRole('picky');
    cloud.mapQueue({ EventSourceArn: queue.arn, FunctionName: functionArn });
    cloud.queues.send(queue.name, '{"detail":{}}');
    const denial = await eventually('it is denied', () =>
      world.events.find((event) => event.type === 'denied' && event.denial.action === 'sqs:ReceiveMessage'),
    );
    expect(denial).toMatchObject({ denial: { resource: queue.arn } });
    expect(invocations()).toEqual([]);
    cloud.iam.attachRolePolicy('picky', 'arn:aws:iam::aws:policy/service-role/AWSLambdaSQSQueueExecutionRole');
    await eventually('it is invoked', () => invocations().length === 1);
  });

  test("need a queue with a visibility timeout that is longer than the function's timeout", async () => {
    world = await startWorld();
    const { cloud } = world;
    const functionArn = await world.create('slow', PICKY, { Timeout: 60 });
    const queue = cloud.queues.create('events');
    expect(() => cloud.mapQueue({ EventSourceArn: queue.arn, FunctionName: functionArn })).toThrow(
      'Queue visibility timeout: 30 seconds is less than Function timeout: 60 seconds',
    );
  });

  test("go to the rule's dead-letter queue when the target's policy does not allow them", async () => {
    world = await startWorld();
    const { queues } = world.cloud;
    const [queue, dead] = [queues.create('events'), queues.create('dead')];
    world.permit(dead.arn, 'sqs:SendMessage');
    putRule([{ arn: queue.arn, deadLetterArn: dead.arn }]);
    await publish({ n: 1 });
    await eventually('it is in the dead-letter queue', () => queues.counts(dead.name).visible === 1);
    const [letter] = await queues.receive(dead.name, { max: 1 });
    expect(letter?.attributes.ERROR_CODE?.StringValue).toBe('NO_RESOURCE');
    expect(queues.counts(queue.name).visible).toBe(0);
    expect(world.events).toContainEqual(
      expect.objectContaining({
        type: 'denied',
        denial: expect.objectContaining({ roleArn: 'events.amazonaws.com', action: 'sqs:SendMessage' }),
      }),
    );
  });
});

test('follow a schedule, at the time scale', async () => {
  world = await startWorld({ timeScale: 0.002 });
  const functionArn = await world.create('tick', 'export const handler = async (event) => event;');
  world.permit(functionArn, 'lambda:InvokeFunction');
  putRule([{ arn: functionArn }], 'rate(5 minutes)');
  await eventually('it ran twice', () => invocations().length >= 2);
  expect(world.events).toContainEqual(
    expect.objectContaining({ type: 'bus', event: expect.objectContaining({ 'detail-type': 'Scheduled Event' }) }),
  );
});

test('are tried three times asynchronously, and then recorded as a failure', async () => {
  world = await startWorld({ timeScale: 0.001 });
  const { queues } = world.cloud;
  const failures = queues.create('failures');
  const functionArn = await world.create('fails', `export const handler = async () => { throw new Error('again'); };`);
  world.permit(functionArn, 'lambda:InvokeFunction');
  world.cloud.async.configure('fails', { OnFailure: failures.arn });
  putRule([{ arn: functionArn }]);
  await publish({ n: 1 });
  await eventually('the failure is recorded', () => queues.counts(failures.name).visible === 1);
  expect(invocations()).toHaveLength(3);
  const [letter] = await queues.receive(failures.name, { max: 1 });
  expect(JSON.parse(letter?.body ?? '')).toMatchObject({
    requestContext: { condition: 'RetriesExhausted', approximateInvokeCount: 3 },
    requestPayload: { detail: { n: 1 } },
    responsePayload: { errorType: 'Error', errorMessage: 'again' },
  });
});

test('cause no warning of Node.js when many are delayed', async () => {
  const warnings: string[] = [];
  const note = ({ name }: Error): void => void warnings.push(name);
  process.on('warning', note);
  world = await startWorld({ faults: { events: { minDelayMs: 60_000, maxDelayMs: 60_000 } } });
  await Promise.all(Array.from({ length: 20 }, (_, i) => publish({ i })));
  await new Promise((resolve) => setImmediate(resolve));
  process.off('warning', note);
  expect(warnings).not.toContain('MaxListenersExceededWarning');
});

test('still have a permission after a stack changed it', async () => {
  world = await startWorld();
  const templateFor = (SourceArn: string) => {
    const common = { FunctionName: 'f', Action: 'lambda:InvokeFunction', Principal: 'events.amazonaws.com' };
    return { Resources: { May: { Type: 'AWS::Lambda::Permission', Properties: { ...common, SourceArn } } } };
  };
  const stack = await deploy({ stackName: 'test', template: templateFor('arn:aws:events:::a') }, world.cloud);
  await stack.update({ template: templateFor('arn:aws:events:::b') });
  const policies = world.cloud.iam.resourcePolicies('arn:aws:lambda:us-east-1:123456789012:function:f');
  expect(JSON.stringify(policies)).toContain('arn:aws:events:::b');
  stack.close();
});
