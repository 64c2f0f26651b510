import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '@synkti/core/text/error-message';
import type { Iam } from '../iam/iam.ts';
import type { AsyncInvoker } from '../lambda/async.ts';
import type { Functions } from '../lambda/functions.ts';
import type { Run } from '../run.ts';
import type { Queues } from '../sqs/queues.ts';
import { AwsError } from '../wire/error.ts';
import type { Delivery, EventBus } from './bus.ts';
import type { BusEvent } from './pattern.ts';

/** EventBridge's defaults. */
const MAX_ATTEMPTS = 185;
const MAX_AGE_SECONDS = 86_400;
/** Maximum number of events in delivery. Further ones are lost, as EventBridge permits. */
const MAX_UNDER_WAY = 10_000;
/** Errors that EventBridge retries. */
const RETRIED = ['TooManyRequestsException', 'OverLimit', 'ServiceException', 'InternalFailure', 'ThrottlingException'];

interface Services {
  readonly iam: Iam;
  readonly bus: EventBus;
  readonly queues: Queues;
  readonly functions: Functions;
  readonly async: AsyncInvoker;
}

/**
 * Delivers events to the queues and functions that are targets of rules. Failed deliveries are retried according to the
 * target's retry policy, and then sent to its dead-letter queue.
 */
export class Deliverer {
  readonly #run: Run;
  readonly #services: Services;
  readonly #closing: AbortSignal;
  #underWay = 0;

  /** `closing` ends all pauses. */
  constructor(run: Run, services: Services, closing: AbortSignal) {
    this.#run = run;
    this.#services = services;
    this.#closing = closing;
  }

  /** Delivers an event to the targets of matching rules. Fault injection can lose, duplicate, or delay it. */
  emit(event: BusEvent): void {
    const delays = this.#run.faults.eventCopies().slice(0, Math.max(0, MAX_UNDER_WAY - this.#underWay));
    this.#run.report({ type: 'bus', event });
    for (const delayMs of delays) {
      this.#after(delayMs).then(
        () => {
          for (const delivery of this.#services.bus.publish(event)) this.deliver(delivery);
        },
        () => {},
      );
    }
  }

  deliver(delivery: Delivery): void {
    // A pause ends with an error when the emulator stops.
    this.#deliver(delivery).catch(() => {});
  }

  async #after(delayMs: number): Promise<void> {
    this.#underWay++;
    await sleep(delayMs, undefined, { signal: this.#closing }).finally(() => this.#underWay--);
  }

  async #deliver(delivery: Delivery): Promise<void> {
    const { timeScale, trouble } = this.#run;
    const { Arn, RetryPolicy = {} } = delivery.target;
    const { MaximumRetryAttempts = MAX_ATTEMPTS, MaximumEventAgeInSeconds = MAX_AGE_SECONDS } = RetryPolicy;
    const endMs = performance.now() + MaximumEventAgeInSeconds * 1000 * timeScale;
    for (let retries = 0; ; retries++) {
      try {
        this.#send(delivery);
        return;
      } catch (error) {
        const code = error instanceof AwsError ? error.code : 'InternalFailure';
        const afterMs = Math.min(2 ** retries, 300) * 1000 * timeScale;
        const isLast = retries >= MaximumRetryAttempts || performance.now() + afterMs >= endMs;
        if (isLast || !RETRIED.includes(code) || this.#underWay >= MAX_UNDER_WAY) {
          const why = messageOf(error);
          trouble(null, `Rule ${delivery.rule} cannot deliver to ${Arn}: ${why}`);
          this.#sendToDeadLetterQueue(delivery, code, why, retries);
          return;
        }
        await this.#after(afterMs);
      }
    }
  }

  /** @throws AwsError */
  #send(delivery: Delivery): void {
    const { queues, functions, async } = this.#services;
    const { Arn: arn } = delivery.target;
    if (queues.find(arn)?.arn === arn) {
      this.#require('sqs:SendMessage', arn, delivery);
      queues.send(arn, delivery.payload);
    } else if (functions.find(arn) !== null) {
      this.#require('lambda:InvokeFunction', arn, delivery);
      // Lambda retries it.
      async.invoke(arn, delivery.payload);
    } else throw new AwsError('ResourceNotFoundException', 'The emulator has no such target');
  }

  /** Checks whether the policy of a target allows EventBridge this action. @throws AwsError */
  #require(action: string, resource: string, { ruleArn }: Delivery): void {
    const permission = { action, resource, context: { 'aws:SourceArn': ruleArn } };
    if (this.#services.iam.isServiceAllowed('events.amazonaws.com', permission)) return;
    // SQS does not reveal the existence of a queue to a service without access.
    throw action === 'sqs:SendMessage'
      ? new AwsError('NO_RESOURCE', 'The specified queue does not exist or you do not have access to it.')
      : new AwsError('NO_PERMISSIONS', `its policy does not allow events.amazonaws.com to perform ${action}`);
  }

  #sendToDeadLetterQueue(delivery: Delivery, code: string, why: string, retries: number): void {
    const { target, ruleArn, event, payload } = delivery;
    const queueArn = target.DeadLetterConfig?.Arn;
    const letter = { from: ruleArn, to: queueArn ?? null, messageId: event.id, body: `${code}: ${payload}` };
    this.#run.report({ type: 'dead-letter', ...letter });
    if (queueArn === undefined) return;
    try {
      this.#require('sqs:SendMessage', queueArn, delivery);
      this.#services.queues.send(queueArn, payload, {
        texts: {
          RULE_ARN: ruleArn,
          TARGET_ARN: target.Arn,
          ERROR_CODE: code,
          ERROR_MESSAGE: why.slice(0, 1_000),
          RETRY_ATTEMPTS: String(retries),
        },
      });
    } catch (error) {
      const reason = messageOf(error);
      this.#run.trouble(null, `Cannot send the event of rule ${delivery.rule} to its dead-letter queue: ${reason}`);
    }
  }
}
