import { randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { EventBus } from './events/bus.ts';
import { Deliverer } from './events/deliverer.ts';
import { Schedules } from './events/schedules.ts';
import { Iam } from './iam/iam.ts';
import { serviceControlPolicies } from './iam/organization.ts';
import { AsyncInvoker } from './lambda/async.ts';
import { Functions, type OnLogLine } from './lambda/functions.ts';
import type { Run } from './run.ts';
import { EventSourceMapping, type MappingOptions } from './sqs/mapping.ts';
import { Queues } from './sqs/queues.ts';
import { AwsError } from './wire/error.ts';
import type { Principal } from './wire/service.ts';

const MAX_MAPPINGS = 200;

/** Functions, queues, event rules, and the IAM that checks them. One file connects them because they depend on each other. */
export class EventServices {
  /** Roles, policies, and the recorded use of permissions. */
  readonly iam: Iam;
  readonly functions: Functions;
  readonly queues: Queues;
  readonly async: AsyncInvoker;
  readonly bus: EventBus;
  readonly deliverer: Deliverer;
  readonly #run: Run;
  readonly #schedules: Schedules;
  readonly #mappings = new Map<string, EventSourceMapping>();
  readonly #closing = new AbortController();

  /** `lambdaSdk`: see `EmulatorOptions`. `onLogLine` receives each line that a function writes to its log. */
  constructor(run: Run, lambdaSdk: readonly string[], onLogLine: OnLogLine) {
    const { region, accountId, report } = run;
    this.#run = run;
    const { signal } = this.#closing;
    // Each pause listens. By default, Node.js warns about more than ten listeners.
    setMaxListeners(0, signal);
    this.iam = new Iam({
      accountId,
      region,
      serviceControlPolicies: () => serviceControlPolicies(run.model.declared, accountId),
      onDenied: (denial) => report({ type: 'denied', denial }),
    });
    this.functions = new Functions(run, this.iam, lambdaSdk, onLogLine);
    this.queues = new Queues(run);
    this.async = new AsyncInvoker(run, this.functions, this.queues, signal);
    this.bus = new EventBus(run, () => this.#schedules.sync());
    this.deliverer = new Deliverer(run, this, signal);
    this.#schedules = new Schedules(run, this.bus, this.deliverer);
  }

  /** Returns true when the caller may create the service-linked role of a service. */
  canCreateRole(by: Principal, service: string): boolean {
    if (by.kind === 'user') return true;
    const resource = `arn:aws:iam::${this.#run.accountId}:role/aws-service-role/${service}/AWSServiceRole`;
    const context = { 'iam:AWSServiceName': service };
    const permission = { action: 'iam:CreateServiceLinkedRole', resource, context };
    return this.iam.missing({ roleArn: by.roleArn, session: service, context: {} }, [permission]) === null;
  }

  /** Connects a queue to a function. Returns the ID of the mapping. @throws AwsError */
  mapQueue(source: MappingOptions): string {
    const invalid = (why: string): AwsError => new AwsError('InvalidParameterValueException', why);
    const queue = this.queues.find(source.EventSourceArn);
    const view = this.functions.find(source.FunctionName);
    if (queue === null) throw invalid(`The queue ${source.EventSourceArn} does not exist`);
    if (view === null) throw invalid(`The function ${source.FunctionName} does not exist`);
    const [hiddenSeconds, timeoutSeconds] = [queue.attributes.VisibilityTimeout, Math.ceil(view.Timeout)];
    if (hiddenSeconds < timeoutSeconds) {
      throw invalid(
        `Queue visibility timeout: ${hiddenSeconds} seconds is less than Function timeout: ${timeoutSeconds} seconds`,
      );
    }
    if (this.#mappings.size >= MAX_MAPPINGS) throw invalid(`More than ${MAX_MAPPINGS} event source mappings`);
    const id = randomUUID();
    this.#mappings.set(id, new EventSourceMapping(source, this.#run, this.queues, this.functions));
    return id;
  }

  /** Waits for the batch in progress. Does nothing when the mapping does not exist. */
  async unmapQueue(mappingId: string): Promise<void> {
    const mapping = this.#mappings.get(mappingId);
    this.#mappings.delete(mappingId);
    await mapping?.close();
  }

  async close(): Promise<void> {
    this.#schedules.close();
    this.#closing.abort();
    this.queues.close();
    const closing = [...this.#mappings.values()].map((mapping) => mapping.close());
    await this.functions.close();
    await Promise.all(closing);
  }
}
