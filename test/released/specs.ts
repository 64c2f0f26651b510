/** Compares the specs that an app gets from two releases. */
import { isDeepStrictEqual } from 'node:util';
import type { Version } from './releases.js';

/**
 * The values that were added to the specs of existing apps, or removed from them, by the last release without the change. `*` is any index or name. The
 * changelog must describe each change that users notice.
 */
const CHANGES: Readonly<Record<Version, readonly string[]>> = {
  '0.1.0': [],
  '0.2.0': [
    // The default types for Arm lack t4g.large.
    'launch.instanceTypes.10',
    // Tasks read data only from the buckets that the app names.
    'workloads.*.environment.SYNKTI_DATA_BUCKETS',
    // A workload without a port has the whole notice to stop.
    'workloads.*.stopTimeoutMs',
  ],
  '0.3.0': [],
  '0.4.0': [],
  '0.5.0': [],
  '0.6.0': [],
  '0.7.0': [],
  '0.8.0': [],
  '0.9.0': [],
};

/** The values that were changed after 0.5.0, each with its old and its new value. */
const REPLACED: readonly (readonly [place: RegExp, before: unknown, after: unknown])[] = [
  // The page /load of vLLM counts too few requests.
  [/^workloads\.\d+\.inFlightPath$/, '/load', '/metrics'],
  // A relay needs this flag of vLLM for tool calls.
  [/^workloads\.\d+\.args\.\d+$/, undefined, '--enable-scale-out'],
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
export function unlistedChanges(
  version: Version,
  earlier: Record<string, unknown>,
  current: Record<string, unknown>,
): string[] {
  const listed = Object.entries(CHANGES)
    .slice(Object.keys(CHANGES).indexOf(version))
    .flatMap(([, paths]) =>
      paths.map((path) => new RegExp(`^${path.replaceAll('.', '\\.').replaceAll('*', '[^.]+')}$`)),
    );
  function* differences(before: unknown, after: unknown, path: readonly string[]): Generator<string> {
    const place = path.slice(1).join('.');
    // Only a value that one of the releases lacks can be a listed change.
    const isListed = (before === undefined || after === undefined) && listed.some((pattern) => pattern.test(place));
    const isReplaced = REPLACED.some(([pattern, from, to]) => pattern.test(place) && before === from && after === to);
    if (isDeepStrictEqual(before, after) || isListed || isReplaced || place === DIGEST) return;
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
