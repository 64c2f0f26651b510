import {
  Duration,
  aws_events as events,
  aws_lambda as lambda,
  aws_sqs as sqs,
  aws_events_targets as targets,
} from 'aws-cdk-lib';
import { Construct } from 'constructs';
import { addPermissions, allow } from '../policy.ts';
import type { FallbackFunction } from './function.ts';

interface EventQueueProps {
  /** Delay before the function receives an event, so that the agent can act first. */
  readonly delay: Duration;
  /** Time to collect a batch. It adds to the delay. */
  readonly window: Duration;
  readonly deadLetters: sqs.Queue;
  readonly consumer: FallbackFunction;
}

/** AWS recommends six times the timeout of the function, which is two minutes. */
const VISIBILITY = Duration.minutes(12);
/**
 * Number of attempts before SQS moves an event to the dead-letter queue. The functions shorten the pauses between them
 * (lambda/queue.ts), so six attempts take about ten minutes.
 */
const RECEIVES = 6;
/** Longer than all attempts together. */
const RETENTION = Duration.hours(2);
/** A function has few connections, so this leaves the agents enough of EC2's request limits in a mass interruption. */
const BATCHES = 5;
/**
 * EventBridge sends the events of all instances in the account, because they have no tags. The function reads the
 * cluster once per batch, so a larger batch costs the account fewer requests.
 */
const BATCH = 100;
/** The maximum of Lambda. */
const BATCH_WITHOUT_WINDOW = 10;

/** A queue of events, and the function that processes them. */
export class EventQueue extends Construct {
  readonly #queue: sqs.Queue;
  readonly #deadLetters: sqs.Queue;

  constructor(scope: Construct, id: string, { delay, window, deadLetters, consumer }: EventQueueProps) {
    super(scope, id);
    this.#deadLetters = deadLetters;
    this.#queue = eventQueue(this, 'Queue', {
      deliveryDelay: delay,
      visibilityTimeout: VISIBILITY,
      retentionPeriod: RETENTION,
      deadLetterQueue: { queue: deadLetters, maxReceiveCount: RECEIVES },
    });
    const actions = ['ReceiveMessage', 'DeleteMessage', 'GetQueueAttributes', 'GetQueueUrl', 'ChangeMessageVisibility'];
    addPermissions(
      consumer.policy,
      allow(
        'Receive',
        actions.map((action) => `sqs:${action}`),
        [this.#queue.queueArn],
      ),
    );
    const feed = new lambda.EventSourceMapping(this, 'Feed', {
      target: consumer.handler,
      eventSourceArn: this.#queue.queueArn,
      batchSize: window.toSeconds() === 0 ? BATCH_WITHOUT_WINDOW : BATCH,
      maxBatchingWindow: window,
      maxConcurrency: BATCHES,
      reportBatchItemFailures: true,
    });
    // Lambda checks the permission to receive when it creates the mapping.
    feed.node.addDependency(consumer.policy);
  }

  /**
   * Sends matching events to the queue. If the delivery fails for longer than `maxAge`, the event goes to the
   * dead-letter queue.
   */
  listen(id: string, description: string, maxAge: Duration, eventPattern: events.EventPattern): void {
    const target = new targets.SqsQueue(this.#queue, { deadLetterQueue: this.#deadLetters, maxEventAge: maxAge });
    new events.Rule(this, id, { description, eventPattern, targets: [target] });
  }
}

/** Creates an encrypted queue that requires TLS. */
export const eventQueue = (scope: Construct, id: string, props: sqs.QueueProps): sqs.Queue =>
  new sqs.Queue(scope, id, { encryption: sqs.QueueEncryption.SQS_MANAGED, enforceSSL: true, ...props });
