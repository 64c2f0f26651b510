/** Compares the specs that an app gets from two releases. */
import { isDeepStrictEqual } from 'node:util';

/**
 * The places at which the spec of an existing app may differ from that of the previous release. `*` is any index or name. The
 * changelog must describe each change that users notice.
 */
const CHANGES: readonly string[] = [
  'deployment.sharedBalancers.*',
  'policy.reconcileMs',
  'policy.drainMs',
  'policy.hurriedDrainMs',
  'workloads.*.objects.*',
];

/** Each release has another agent, and so another boot script. */
const DIGEST = 'launch.templateDigest';

interface Template {
  readonly Resources?: Readonly<Record<string, { readonly Properties?: Readonly<Record<string, unknown>> }>>;
}

/** Returns the specs in templates, by the name of their parameter. Each reference becomes a text that names its target. */
export function specsIn(templates: readonly Template[]): Record<string, unknown> {
  const parameters = templates.flatMap(({ Resources = {} }) =>
    Object.values(Resources).map((one) => one.Properties ?? {}),
  );
  const specs = parameters.filter(({ Name }) => /^\/synkti\/.*\/spec$/.test(String(Name)));
  return Object.fromEntries(specs.map(({ Name, Value }) => [Name, JSON.parse(textOf(Value))]));
}

function textOf(value: unknown): string {
  const parts = (value as { readonly 'Fn::Join'?: readonly [string, unknown[]] })['Fn::Join']?.[1] ?? [value];
  return parts.reduce<string>((text, part) => {
    if (typeof part === 'string') return text + part;
    const reference = JSON.stringify(part).replace(/["\\]/g, '');
    return text + (text.endsWith('":') ? `"${reference}"` : reference);
  }, '');
}

/** Returns the differences between the specs of a release and of this one, except the listed changes. */
export function unlistedChanges(earlier: Record<string, unknown>, current: Record<string, unknown>): string[] {
  const listed = CHANGES.map((path) => new RegExp(`^${path.replaceAll('.', '\\.').replaceAll('*', '[^.]+')}$`));
  function* differences(before: unknown, after: unknown, path: readonly string[]): Generator<string> {
    const place = path.slice(1).join('.');
    if (isDeepStrictEqual(before, after) || listed.some((pattern) => pattern.test(place)) || place === DIGEST) return;
    if (before === undefined && after instanceof Object) return yield* differences({}, after, path);
    if (!(before instanceof Object && after instanceof Object)) {
      yield `${path.join(' ')}: ${JSON.stringify(before)} -> ${JSON.stringify(after)}`;
      return;
    }
    for (const key of Object.keys({ ...before, ...after })) {
      yield* differences(Reflect.get(before, key), Reflect.get(after, key), [...path, key]);
    }
  }
  return [...differences(earlier, current, [])];
}
