/** SQS queues, EventBridge rules, and SSM documents. */
import { z } from 'zod';
import { ruleFields, targetFields } from '../../events/bus.ts';
import { isObject, type Json, type JsonObject, parseJson } from '../../json.ts';
import { SUPPORTED_ATTRIBUTES } from '../../sqs/queues.ts';
import { validated } from '../../wire/json-service.ts';
import { DeployError } from '../errors.ts';
import type { Standing } from '../hooks.ts';
import { listOf, type ResourceTypes, type StackContext, textOf } from '../resource-type.ts';

export const MESSAGING: ResourceTypes = {
  'AWS::SQS::Queue': {
    name: ['QueueName', 80],
    put: ({ props, context, name, before }) => {
      if (props.boolean('FifoQueue') === true)
        throw props.unsupported('FifoQueue', 'is not supported: use a standard queue');
      const { queues } = context.cloud;
      // The properties have the names of SQS's attributes.
      const attributes = Object.fromEntries(SUPPORTED_ATTRIBUTES.map((one) => [one, props.json(one)]));
      const { url, arn } =
        before === null
          ? queues.create(name, attributes, props.tags())
          : queues.setAttributes(before.physicalId, attributes);
      return { physicalId: url, attributes: { Arn: arn, QueueName: url.split('/').at(-1) ?? '' } };
    },
    remove: ({ physicalId }, { cloud }) => cloud.queues.delete(physicalId),
  },

  'AWS::SQS::QueuePolicy': {
    put: ({ props, context, before }) => {
      const document = jsonOf(props.json('PolicyDocument')) ?? {};
      if (before !== null) removeQueuePolicy(before, context);
      for (const url of props.texts('Queues')) {
        const found = context.cloud.queues.find(url);
        if (found === null) throw props.unsupported(`Queues: ${url}`, 'is not a queue of the emulator');
        context.cloud.iam.putResourcePolicy(found.arn, document);
      }
      return {};
    },
    remove: removeQueuePolicy,
  },

  'AWS::Events::Rule': {
    name: ['Name', 64],
    put: ({ props, context, name, before }) => {
      const { bus } = context.cloud;
      const eventBus = props.text('EventBusName');
      if (eventBus !== undefined && eventBus !== 'default')
        throw props.unsupported(`EventBusName ${eventBus}`, 'is not supported: use the default bus');
      const pattern = jsonOf(props.json('EventPattern'));
      const settings = {
        Name: name,
        State: props.text('State'),
        EventPattern: pattern === undefined ? undefined : JSON.stringify(pattern),
        ScheduleExpression: props.text('ScheduleExpression'),
      };
      const given = listOf(props.json('Targets')).map((one) => (isObject(one) ? withNumbers(one) : one));
      const { Targets } = validated(z.object({ Targets: z.array(targetFields) }), { Targets: given });
      const rule = bus.putRule(validated(z.object(ruleFields), settings));
      // The others stay, because the rule needs them if the update fails.
      const former = targetIds(before?.properties.Targets).filter((id) => !Targets.some(({ Id }) => Id === id));
      for (const id of former) rule.targets.delete(id);
      try {
        bus.putTargets(rule, Targets);
      } catch (error) {
        if (before === null) bus.deleteRule(name);
        throw error;
      }
      return { attributes: { Arn: bus.arnOf(name) } };
    },
    remove: ({ physicalId, properties }, { cloud: { bus } }) => {
      for (const id of targetIds(properties.Targets)) bus.rule(physicalId).targets.delete(id);
      bus.deleteRule(physicalId);
    },
  },

  'AWS::SSM::Document': {
    name: ['Name', 128],
    put: ({ props, context, name, before }) => {
      const { documents } = context.cloud;
      const format = props.text('DocumentFormat') ?? 'JSON';
      if (format !== 'JSON') throw props.unsupported(`DocumentFormat ${format}`, 'is not supported: use JSON');
      const given = props.json('Content') ?? {};
      const content = typeof given === 'string' ? given : JSON.stringify(given);
      if (before === null) documents.create(name, props.text('DocumentType') ?? 'Command', content, props.tags());
      else documents.update(name, content);
      return {};
    },
    remove: ({ physicalId }, { cloud }) => cloud.documents.delete(physicalId),
  },
};

function removeQueuePolicy({ properties }: Standing, { cloud }: StackContext): void {
  for (const url of listOf(properties.Queues).map(textOf)) {
    const arn = cloud.queues.find(url)?.arn;
    if (arn !== undefined) cloud.iam.putResourcePolicy(arn, null);
  }
}

/** Some properties accept JSON as an object or as a string. */
function jsonOf(value: Json | undefined): Json | undefined {
  const parsed = typeof value === 'string' ? parseJson(value) : value;
  if (parsed !== undefined || value === undefined) return parsed;
  throw new DeployError('TEMPLATE', `${String(value).slice(0, 80)} is not JSON.`);
}

const targetIds = (targets: Json | undefined): string[] =>
  listOf(targets)
    .filter(isObject)
    .map(({ Id }) => textOf(Id));

/** Templates may contain numbers as strings, but the API requires numbers. */
const withNumbers = ({ RetryPolicy, ...target }: JsonObject): JsonObject => ({
  ...target,
  ...(isObject(RetryPolicy)
    ? { RetryPolicy: Object.fromEntries(Object.entries(RetryPolicy).map(([name, value]) => [name, Number(value)])) }
    : {}),
});
