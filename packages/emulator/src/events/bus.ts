import { randomUUID } from 'node:crypto';
import { z } from 'zod';
import type { Run } from '../run.ts';
import { AwsError } from '../wire/error.ts';
import { supported } from '../wire/json-service.ts';
import { type BusEvent, compilePattern, type Matcher } from './pattern.ts';
import { parseSchedule } from './schedule.ts';

/** A rule and its targets have the fields of EventBridge's API. */
export const ruleFields = {
  Name: z.string(),
  EventPattern: z.string().optional(),
  ScheduleExpression: z.string().max(256).optional(),
  State: supported('ENABLED', 'DISABLED').default('ENABLED'),
  Description: z.string().max(512).optional(),
  RoleArn: z.string().optional(),
};
export const targetFields = z.strictObject({
  Id: z.string().regex(/^[.\-_A-Za-z0-9]{1,64}$/),
  Arn: z.string().min(1).max(1600),
  RoleArn: z.string().optional(),
  /** Constant JSON that replaces the event. */
  Input: z.string().max(8192).optional(),
  /** A path such as `$.detail`: the part that replaces the event. */
  InputPath: z.string().max(256).optional(),
  InputTransformer: z
    .strictObject({
      InputPathsMap: z.record(z.string(), z.string()).default({}),
      InputTemplate: z.string().min(1).max(8192),
    })
    .optional(),
  RetryPolicy: z
    .strictObject({
      MaximumRetryAttempts: z.number().int().min(0).max(185).optional(),
      MaximumEventAgeInSeconds: z.number().int().min(60).max(86_400).optional(),
    })
    .optional(),
  DeadLetterConfig: z.strictObject({ Arn: z.string().optional() }).optional(),
});

type RuleSettings = z.output<z.ZodObject<typeof ruleFields>>;
export type Target = z.output<typeof targetFields>;

export interface Rule extends RuleSettings {
  readonly matches: Matcher;
  readonly targets: Map<string, Target>;
}

export interface Delivery {
  readonly rule: string;
  readonly ruleArn: string;
  readonly target: Target;
  readonly event: BusEvent;
  /** The event, after the target's input settings were applied. */
  readonly payload: string;
}

const MAX_RULES = 300;
const MAX_PATTERN_CHARACTERS = 2_048;
const MAX_TARGETS = 5;
export const DEFAULT_BUS = 'default';

/** The rules of an account's default bus. Pure: `publish` returns the deliveries, and the caller sends them. */
export class EventBus {
  readonly #rules = new Map<string, Rule>();
  readonly place: Pick<Run, 'region' | 'accountId'>;
  readonly #changed: () => void;

  /** `changed` is called when rules are added, changed, or deleted. */
  constructor(place: Pick<Run, 'region' | 'accountId'>, changed: () => void) {
    this.place = place;
    this.#changed = changed;
  }

  /** Creates an event in the account and Region of the bus. */
  newEvent(atMs: number, source: string, detailType: string, resources: readonly string[], detail: object): BusEvent {
    const { region, accountId } = this.place;
    return {
      version: '0',
      id: randomUUID(),
      'detail-type': detailType,
      source,
      account: accountId,
      time: `${new Date(atMs).toISOString().slice(0, 19)}Z`,
      region,
      resources,
      detail: { ...detail },
    };
  }

  arnOf(ruleName: string): string {
    return `arn:aws:events:${this.place.region}:${this.place.accountId}:rule/${ruleName}`;
  }

  /** Keeps the targets of an existing rule. @throws AwsError */
  putRule(settings: RuleSettings): Rule {
    const { Name, EventPattern, ScheduleExpression } = settings;
    if (!/^[.\-_A-Za-z0-9]{1,64}$/.test(Name))
      throw new AwsError('ValidationException', `'${Name}' is not a valid rule name`);
    const known = this.#rules.get(Name);
    if (known === undefined && this.#rules.size >= MAX_RULES) {
      throw new AwsError('LimitExceededException', `A bus has at most ${MAX_RULES} rules`);
    }
    if (EventPattern === undefined && ScheduleExpression === undefined) {
      throw new AwsError('ValidationException', 'A rule needs an EventPattern or a ScheduleExpression.');
    }
    if (ScheduleExpression !== undefined) parseSchedule(ScheduleExpression);
    // Counted as sent, including white space.
    if ((EventPattern?.length ?? 0) > MAX_PATTERN_CHARACTERS) {
      throw new AwsError(
        'InvalidEventPatternException',
        `Parameter EventPattern for rule ${Name} exceeds limit of ${MAX_PATTERN_CHARACTERS}.`,
      );
    }
    const matches = EventPattern === undefined ? () => false : compilePattern(EventPattern);
    const rule: Rule = { ...settings, matches, targets: known?.targets ?? new Map() };
    this.#rules.set(Name, rule);
    this.#changed();
    return rule;
  }

  /** @throws AwsError `ResourceNotFoundException` */
  rule(name: string): Rule {
    const rule = this.#rules.get(name);
    if (rule === undefined)
      throw new AwsError('ResourceNotFoundException', `Rule ${name} does not exist on EventBus ${DEFAULT_BUS}.`);
    return rule;
  }

  /** Does nothing when the rule does not exist. @throws AwsError when the rule still has targets. */
  deleteRule(name: string): void {
    if ((this.#rules.get(name)?.targets.size ?? 0) > 0) {
      throw new AwsError('ValidationException', "Rule can't be deleted since it has targets.");
    }
    this.#rules.delete(name);
    this.#changed();
  }

  rules(): Rule[] {
    return [...this.#rules.values()].sort((a, b) => (a.Name < b.Name ? -1 : 1));
  }

  /** @throws AwsError */
  putTargets(rule: Rule, targets: readonly Target[]): void {
    const ids = new Set([...rule.targets.keys(), ...targets.map(({ Id }) => Id)]);
    if (ids.size > MAX_TARGETS)
      throw new AwsError('LimitExceededException', `A rule has at most ${MAX_TARGETS} targets`);
    for (const target of targets) rule.targets.set(target.Id, target);
  }

  /** Returns the deliveries for an event. */
  publish(event: BusEvent): Delivery[] {
    return this.rules()
      .filter((rule) => rule.State === 'ENABLED' && rule.matches(event))
      .flatMap((rule) => this.deliveriesOf(rule, event));
  }

  /** Returns the deliveries of an event to all targets of a rule. */
  deliveriesOf({ Name, targets }: Rule, event: BusEvent): Delivery[] {
    const ruleArn = this.arnOf(Name);
    return [...targets.values()].map((target) => ({
      rule: Name,
      ruleArn,
      target,
      event,
      payload: payloadOf(target, event, ruleArn),
    }));
  }
}

/** Accepts the name or the ARN of the default bus. @throws AwsError */
export function requireDefault(bus: string): void {
  const name = bus.startsWith('arn:') ? bus.split('/').at(-1) : bus;
  if (name !== DEFAULT_BUS) {
    throw new AwsError(
      'ResourceNotFoundException',
      `Event bus ${bus.slice(0, 256)} does not exist: the emulator supports only the default bus.`,
    );
  }
}

/** Returns the input of a target: the whole event, a part of it, a constant, or a template with parts of the event. */
export function payloadOf(target: Omit<Target, 'Id' | 'Arn'>, event: BusEvent, ruleArn: string): string {
  const { Input, InputPath, InputTransformer } = target;
  if (Input !== undefined) return Input;
  if (InputPath !== undefined) return JSON.stringify(at(event, InputPath)) ?? '{}';
  return InputTransformer === undefined ? JSON.stringify(event) : transformed(InputTransformer, event, ruleArn);
}

/** Resolves `$`, `$.detail.instance-id`, or `$.resources[0]`. Undefined when the value does not exist. */
function at(event: BusEvent, path: string): unknown {
  let value: unknown = event;
  for (const [, key, index] of path.matchAll(/\.([\w-]+)|\[(\d{1,6})\]/g)) {
    if (typeof value !== 'object' || value === null) return undefined;
    value = (value as Readonly<Record<string, unknown>>)[key ?? index ?? ''];
  }
  return value;
}

/**
 * Inserts strings unchanged and other values as JSON. `<aws.events.event.json>` is the whole event.
 *
 * @see https://docs.aws.amazon.com/eventbridge/latest/userguide/eb-transform-target-input.html
 */
function transformed(
  { InputPathsMap, InputTemplate }: NonNullable<Target['InputTransformer']>,
  event: BusEvent,
  ruleArn: string,
): string {
  const known: Readonly<Record<string, unknown>> = {
    'aws.events.rule-arn': ruleArn,
    'aws.events.rule-name': ruleArn.split('/').at(-1),
    'aws.events.event.ingestion-time': event.time,
    'aws.events.event': event,
    'aws.events.event.json': event,
  };
  return InputTemplate.replaceAll(/<([\w.-]{1,256})>/g, (whole, name: string, offset: number) => {
    const path = InputPathsMap[name];
    if (path === undefined && !Object.hasOwn(known, name)) return whole;
    const value = path === undefined ? known[name] : at(event, path);
    if (value === undefined) return '';
    if (typeof value !== 'string') return JSON.stringify(value);
    // A separate string in JSON needs quotation marks. Inside another string, it does not.
    return insideString(InputTemplate, offset) ? JSON.stringify(value).slice(1, -1) : JSON.stringify(value);
  });
}

function insideString(template: string, offset: number): boolean {
  let inside = false;
  for (let i = 0; i < offset; i++) {
    if (template[i] === '\\') i++;
    else if (template[i] === '"') inside = !inside;
  }
  return inside;
}
