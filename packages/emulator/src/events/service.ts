import { wallMs } from '@synkti/core/time';
import { z } from 'zod';
import type { CloudClock } from '../clock.ts';
import { isObject, parseJson } from '../json.ts';
import { AwsError } from '../wire/error.ts';
import { jsonAction, jsonService } from '../wire/json-service.ts';
import type { Service } from '../wire/service.ts';
import { DEFAULT_BUS, type EventBus, requireDefault, ruleFields, targetFields } from './bus.ts';
import type { Deliverer } from './deliverer.ts';
import type { BusEvent } from './pattern.ts';

const busField = { EventBusName: z.string().max(1600).default(DEFAULT_BUS).transform(requireDefault) };
const paging = { NextToken: z.string().optional(), Limit: z.number().int().min(1).max(100).optional() };

/** EventBridge: the default bus, rules with event patterns or schedules, targets, and custom events. */
export const eventsService = (bus: EventBus, deliverer: Pick<Deliverer, 'emit'>, clock: CloudClock): Service =>
  jsonService({
    name: 'events',
    targetPrefix: 'AWSEvents',
    actions: {
      PutRule: jsonAction(
        {
          ...ruleFields,
          ...busField,
          Tags: z.array(z.strictObject({ Key: z.string(), Value: z.string() })).optional(),
        },
        ({ EventBusName, Tags, ...settings }) => ({ RuleArn: bus.arnOf(bus.putRule(settings).Name) }),
      ),
      DeleteRule: jsonAction({ Name: z.string(), ...busField, Force: z.boolean().optional() }, ({ Name }) => {
        bus.deleteRule(Name);
        return {};
      }),
      ListRules: jsonAction(
        { NamePrefix: z.string().default(''), ...busField, ...paging },
        ({ NamePrefix, ...input }) => {
          const found = bus.rules().filter(({ Name }) => Name.startsWith(NamePrefix));
          const { items, next } = pageOf(found, input);
          return {
            Rules: items.map(({ matches, targets, ...rule }) => ({
              ...rule,
              Arn: bus.arnOf(rule.Name),
              EventBusName: DEFAULT_BUS,
            })),
            NextToken: next,
          };
        },
      ),
      PutTargets: jsonAction(
        { Rule: z.string(), ...busField, Targets: z.array(targetFields).min(1).max(10) },
        ({ Rule, Targets }) => {
          bus.putTargets(bus.rule(Rule), Targets);
          return { FailedEntryCount: 0, FailedEntries: [] };
        },
      ),
      RemoveTargets: jsonAction(
        { Rule: z.string(), ...busField, Ids: z.array(z.string()).min(1).max(100), Force: z.boolean().optional() },
        ({ Rule, Ids }) => {
          const { targets } = bus.rule(Rule);
          for (const id of Ids) targets.delete(id);
          return { FailedEntryCount: 0, FailedEntries: [] };
        },
      ),
      ListTargetsByRule: jsonAction({ Rule: z.string(), ...busField, ...paging }, ({ Rule, ...input }) => {
        const { items, next } = pageOf([...bus.rule(Rule).targets.values()], input);
        return { Targets: items, NextToken: next };
      }),
      PutEvents: jsonAction(
        {
          Entries: z.array(entryFields).min(1).max(10),
        },
        (input) => {
          const results = input.Entries.map((entry) => {
            const event = eventOf(entry, bus, clock);
            if ('ErrorCode' in event) return event;
            deliverer.emit(event);
            return { EventId: event.id };
          });
          return { FailedEntryCount: results.filter((one) => 'ErrorCode' in one).length, Entries: results };
        },
      ),
    },
  });

const entryFields = z.strictObject({
  Source: z.string().optional(),
  DetailType: z.string().optional(),
  Detail: z.string().optional(),
  Resources: z.array(z.string()).default([]),
  Time: z.number().optional(),
  EventBusName: z.string().max(1600).default(DEFAULT_BUS),
  TraceHeader: z.string().optional(),
});

/** An invalid entry fails without affecting the others. */
function eventOf(
  entry: z.output<typeof entryFields>,
  bus: EventBus,
  clock: CloudClock,
): BusEvent | { readonly ErrorCode: string; readonly ErrorMessage: string } {
  const fail = (code: string, why: string) => ({ ErrorCode: code, ErrorMessage: why });
  const { Source: source, DetailType: detailType, Detail: text } = entry;
  if (!source || !detailType || text === undefined) {
    return fail('InvalidArgument', 'An entry requires Source, DetailType, and Detail');
  }
  if (source.startsWith('aws.')) {
    return fail('NotAuthorizedForSourceException', `Not authorized for the source: ${source.slice(0, 64)}`);
  }
  try {
    requireDefault(entry.EventBusName);
  } catch (error) {
    return fail('InvalidArgument', error instanceof AwsError ? error.message : 'The event bus does not exist');
  }
  const detail = parseJson(text);
  if (!isObject(detail)) return fail('MalformedDetail', 'Detail is not a JSON object');
  const atMs = entry.Time === undefined ? clock.wall() : wallMs(entry.Time * 1000);
  return bus.newEvent(atMs, source, detailType, entry.Resources, detail);
}

function pageOf<T>(
  all: readonly T[],
  input: { readonly NextToken?: string | undefined; readonly Limit?: number | undefined },
): { items: readonly T[]; next: string | undefined } {
  const from = input.NextToken === undefined ? 0 : Number(/^page-(\d{1,9})$/.exec(input.NextToken)?.[1] ?? -1);
  if (from < 0) throw new AwsError('ValidationException', 'NextToken is not valid');
  const end = from + (input.Limit ?? 100);
  return { items: all.slice(from, end), next: end < all.length ? `page-${end}` : undefined };
}
