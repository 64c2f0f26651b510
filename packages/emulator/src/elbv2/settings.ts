import type { CreateTargetGroupInput, Tag, TargetGroupAttribute } from '@aws-sdk/client-elastic-load-balancing-v2';
import { required, supported, whole } from '../wire/action.ts';
import { AwsError, invalidValue, unsupportedParameter, unsupportedValue } from '../wire/error.ts';

/** Health check settings of a target group, with AWS's names and units. */
export interface HealthCheckSettings {
  /** A check with TCP only opens a connection. */
  readonly HealthCheckProtocol: 'HTTP' | 'TCP';
  /** `traffic-port`, or a number. */
  readonly HealthCheckPort: string;
  readonly HealthCheckPath: string;
  /** 5 to 300. */
  readonly HealthCheckIntervalSeconds: number;
  /** 2 to 120, and less than the interval. */
  readonly HealthCheckTimeoutSeconds: number;
  /** 2 to 10. */
  readonly HealthyThresholdCount: number;
  readonly UnhealthyThresholdCount: number;
  /** Healthy status codes: `200`, `200,202`, or `200-299`. */
  readonly Matcher: { readonly HttpCode: string };
}

/** Defaults of an Application Load Balancer's target groups. */
export const DEFAULT_HEALTH_CHECK: HealthCheckSettings = {
  HealthCheckProtocol: 'HTTP',
  HealthCheckPort: 'traffic-port',
  HealthCheckPath: '/',
  HealthCheckIntervalSeconds: 30,
  HealthCheckTimeoutSeconds: 5,
  HealthyThresholdCount: 5,
  UnhealthyThresholdCount: 2,
  Matcher: { HttpCode: '200' },
};

const LIMITS = {
  HealthCheckIntervalSeconds: [5, 300],
  HealthCheckTimeoutSeconds: [2, 120],
  HealthyThresholdCount: [2, 10],
  UnhealthyThresholdCount: [2, 10],
} as const;

/** Reads the health check of CreateTargetGroup and ModifyTargetGroup. Absent parameters keep their value. */
export function healthCheckIn(
  input: Omit<CreateTargetGroupInput, 'Name'>,
  before: HealthCheckSettings,
  targetType: 'instance' | 'ip',
): HealthCheckSettings {
  const protocol = supported(input, 'HealthCheckProtocol', ['HTTP', 'TCP']) ?? before.HealthCheckProtocol;
  if (input.HealthCheckEnabled === false) {
    throw new AwsError(
      'InvalidConfigurationRequest',
      `Health check enabled must be true for target groups with target type '${targetType}'`,
    );
  }
  const { HealthCheckPort: port = before.HealthCheckPort, HealthCheckPath: path = before.HealthCheckPath } = input;
  if (port !== 'traffic-port' && !isPort(port)) {
    throw new AwsError('ValidationError', `Health check port '${port.slice(0, 40)}' must be 'traffic-port' or 1-65535`);
  }
  if (!/^\/[\x21-\x7e]{0,1023}$/.test(path)) {
    throw new AwsError('ValidationError', `Health check path '${path.slice(0, 100)}' must start with '/'`);
  }
  const HttpCode = input.Matcher?.HttpCode ?? before.Matcher.HttpCode;
  parseMatcher(HttpCode);
  const within = (name: keyof typeof LIMITS): number => {
    const { [name]: value = before[name] } = input;
    const [min, max] = LIMITS[name];
    if (Number.isInteger(value) && value >= min && value <= max) return value;
    throw new AwsError('ValidationError', `${name} '${value}' must be between '${min}' and '${max}'`);
  };
  const settings: HealthCheckSettings = {
    HealthCheckProtocol: protocol,
    HealthCheckPort: port,
    HealthCheckPath: path,
    HealthCheckIntervalSeconds: within('HealthCheckIntervalSeconds'),
    HealthCheckTimeoutSeconds: within('HealthCheckTimeoutSeconds'),
    HealthyThresholdCount: within('HealthyThresholdCount'),
    UnhealthyThresholdCount: within('UnhealthyThresholdCount'),
    Matcher: { HttpCode },
  };
  const { HealthCheckTimeoutSeconds: timeout, HealthCheckIntervalSeconds: interval } = settings;
  if (timeout < interval) return settings;
  throw new AwsError(
    'ValidationError',
    `Health check timeout '${timeout}' must be smaller than the interval '${interval}'`,
  );
}

const isPort = (text: string): boolean => /^\d{1,5}$/.test(text) && Number(text) >= 1 && Number(text) <= 65_535;

/** Reads the ranges of a matcher. @throws AwsError */
export function parseMatcher(matcher: string): (readonly [low: number, high: number])[] {
  return matcher.split(',').map((part) => {
    const found = /^([2-4]\d\d)(?:-([2-4]\d\d))?$/.exec(part.trim());
    const low = Number(found?.[1]);
    const high = Number(found?.[2] ?? found?.[1]);
    if (found === null || low < 200 || high > 499 || high < low) {
      throw new AwsError('ValidationError', `Health check matcher HTTP code '${matcher.slice(0, 60)}' is not valid`);
    }
    return [low, high] as const;
  });
}

/** The default of an attribute, and the values that the emulator supports. */
interface AttributeRule {
  readonly initial: string;
  readonly allows: (value: string) => boolean;
  /** For the error message. A list contains the values of AWS that the emulator supports. */
  readonly wanted: string | readonly string[];
}

const between = (min: number, max: number): Pick<AttributeRule, 'allows' | 'wanted'> => ({
  allows: (value) => /^\d{1,6}$/.test(value) && Number(value) >= min && Number(value) <= max,
  wanted: `a whole number from ${min} to ${max}`,
});

const only = (...values: string[]): Pick<AttributeRule, 'allows' | 'wanted'> => ({
  allows: (value) => values.includes(value),
  wanted: values,
});

/** Stored and described again, but without an effect: the emulator writes no access logs. */
const any: Pick<AttributeRule, 'allows' | 'wanted'> = { allows: () => true, wanted: 'any text' };

type AttributeRules = Readonly<Record<string, AttributeRule>>;

export const GROUP_ATTRIBUTES: AttributeRules = {
  'deregistration_delay.timeout_seconds': { initial: '300', ...between(0, 3600) },
  'load_balancing.algorithm.type': { initial: 'round_robin', ...only('round_robin', 'least_outstanding_requests') },
  'load_balancing.cross_zone.enabled': {
    initial: 'use_load_balancer_configuration',
    ...only('use_load_balancer_configuration', 'true'),
  },
  'slow_start.duration_seconds': { initial: '0', ...only('0') },
  'stickiness.enabled': { initial: 'false', ...only('false') },
};

export const BALANCER_ATTRIBUTES: AttributeRules = {
  'access_logs.s3.bucket': { initial: '', ...any },
  'access_logs.s3.enabled': { initial: 'false', ...only('false', 'true') },
  'access_logs.s3.prefix': { initial: '', ...any },
  'deletion_protection.enabled': { initial: 'false', ...only('false', 'true') },
  'idle_timeout.timeout_seconds': { initial: '60', ...between(1, 4000) },
  'load_balancing.cross_zone.enabled': { initial: 'true', ...only('true') },
  'routing.http.drop_invalid_header_fields.enabled': { initial: 'false', ...only('false', 'true') },
  'routing.http2.enabled': { initial: 'true', ...only('true', 'false') },
};

export const initialAttributes = (rules: AttributeRules): Map<string, string> =>
  new Map(Object.entries(rules).map(([key, rule]) => [key, rule.initial]));

/** @throws AwsError unless all attributes are valid */
export const attributesIn = (given: readonly TargetGroupAttribute[] = [], rules: AttributeRules): [string, string][] =>
  given.map((one) => {
    const key = required(one, 'Key');
    const { Value: value = '' } = one;
    const rule = Object.hasOwn(rules, key) ? rules[key] : undefined;
    if (rule === undefined) throw unsupportedParameter(`Attributes ${key.slice(0, 80)}`);
    if (rule.allows(value)) return [key, value];
    if (typeof rule.wanted !== 'string') throw unsupportedValue(key, value, rule.wanted);
    throw new AwsError('InvalidConfigurationRequest', `'${key}' cannot be '${value.slice(0, 60)}': ${rule.wanted}`);
  });

/** Tags or attributes in a response. */
export const pairs = (values: ReadonlyMap<string, string>): { readonly Key: string; readonly Value: string }[] =>
  [...values].map(([Key, Value]) => ({ Key, Value }));

/** AWS allows at most 50 tags. */
export function tagsIn(given: readonly Tag[] = []): Map<string, string> {
  const tags = new Map(given.map((one) => [required(one, 'Key'), one.Value ?? '']));
  if (tags.size > 50) throw new AwsError('TooManyTags', 'At most 50 tags');
  for (const [key, value] of tags) {
    if (key.length > 128 || value.length > 256) throw new AwsError('ValidationError', 'A tag is too long');
  }
  return tags;
}

/** Returns one page of a list, by `PageSize` (1 to 400, default 400) and `Marker`. */
export function page<T>(
  input: { readonly PageSize?: number | undefined; readonly Marker?: string | undefined },
  all: readonly T[],
): { readonly items: readonly T[]; readonly NextMarker: string | null } {
  const { Marker: marker = '0' } = input;
  if (!/^\d{1,6}$/.test(marker)) throw invalidValue('Marker', marker, 'Expected a marker from an earlier response.');
  const from = Number(marker);
  const to = from + (whole(input, 'PageSize', 1, 400) ?? 400);
  return { items: all.slice(from, to), NextMarker: to < all.length ? String(to) : null };
}
