/**
 * The keys of a project's settings, which are the flags of `synkti run`. The file can come from a stranger's repository,
 * so a flag is allowed only if the row of its option says so. A test requires a decision for each flag.
 */
import { VARIABLE } from '@synkti/core/spec/secrets';
import { show } from '@synkti/core/text/format';
import { suggestion } from '@synkti/core/text/nearest';
import { UserError } from '@synkti/core/text/user-error';
import { ALL_FLAGS, ALL_OPTIONS, flagName, isRepeatable } from '../../tasks/submit/task-flags.ts';

/** Each flag of a task without its dashes, with what its option says about a project's settings. */
const TASK_KEYS = ALL_OPTIONS.flatMap(([, { flag, parts = {}, cli }]) =>
  (flag === undefined ? [] : [flag, ...Object.values(parts)]).map(
    (one) => [flagName(one).slice(2), cli?.inProject] as const,
  ),
);

export const ALLOWED_KEYS: readonly string[] = TASK_KEYS.flatMap(([key, inProject]) => (inProject === true ? key : []));

/** Maps each flag that a project may not set to the reason, which completes "a project's settings cannot". */
export const REFUSED_KEYS: ReadonlyMap<string, string> = new Map([
  ...TASK_KEYS.flatMap(([key, inProject]) => (typeof inProject === 'string' ? [[key, inProject] as const] : [])),
  ...Object.entries({
    'cluster local profile region endpoint': 'choose where your tasks run',
    attach: 'refer to specific tasks',
    'detach wait dry-run rehearse exclude task-limit json no-color': 'change what the command does or prints',
  }).flatMap(([keys, reason]) => keys.split(' ').map((key) => [key, reason] as const)),
]);

const MAX_VALUES = 10_000;

/** The value of a setting, in the form that the argument parser gives to its flag. */
export type Setting = true | string | readonly string[];

/** The rules for the keys whose flags accept more than a project may say. */
const VALUE_RULES: Readonly<Record<string, readonly [pattern: RegExp, rule: string]>> = {
  env: [
    /^[A-Za-z_]\w*=/,
    'needs a name and a value for each variable, as in env = { MODE = "fast" }. A project cannot read variables of your shell; pass those with --env NAME',
  ],
  secret: [VARIABLE, 'takes only names, as in secret = ["API_TOKEN"]. Pass an ARN with --secret'],
  with: [
    /^(conda:)?(?!.*\.(whl|zip|tar|t?gz)\b)\w[\w .,;<>=!~*+'"()[\]-]*$/,
    'takes only package names and versions, such as "numpy<2". Pass a path or a URL with --with',
  ],
  data: [
    /^(s3:\/\/|(?![~/]|[a-z][a-z0-9+-]+:).)/i,
    'takes only relative paths inside the project, and s3:// URLs. Pass anything else with --data',
  ],
};

export const isTable = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Date);

/**
 * Validates one key of the file, and returns its value. Returns undefined for `false` and for an empty list.
 * @param source how an error names the file
 * @throws UserError
 */
export function readSetting(key: string, value: unknown, source: string): Setting | undefined {
  const problem = (text: string): UserError => new UserError(`${show(key)} in ${source} ${text}`);
  const flag = ALLOWED_KEYS.includes(key) ? ALL_FLAGS.find((one) => flagName(one) === `--${key}`) : undefined;
  if (flag === undefined) throw problem(whyRefused(key, source));
  if (flag[2] === 'switch') {
    if (typeof value !== 'boolean') throw problem('must be true or false.');
    return value || undefined;
  }
  const parseScalar = (one: unknown): string => {
    if (typeof one === 'string' || Number.isInteger(one)) return String(one);
    // TOML would turn the version 3.10 into 3.1.
    throw problem(
      `${isRepeatable(flag) ? 'takes only strings in quotes and whole numbers' : 'must be one string in quotes or a whole number'}.`,
    );
  };
  if (!isRepeatable(flag)) return parseScalar(value);
  const texts =
    key === 'env' && isTable(value)
      ? Object.entries(value).map(([name, one]) => `${name}=${parseScalar(one)}`)
      : [value].flat().map(parseScalar);
  if (texts.length > MAX_VALUES)
    throw problem(`has ${texts.length} values, but a setting can have at most ${MAX_VALUES}.`);
  const rule = VALUE_RULES[key];
  if (rule !== undefined && !texts.every((text) => rule[0].test(text))) throw problem(`${rule[1]}.`);
  return texts.length === 0 ? undefined : texts;
}

/** Explains why a key is not a valid setting, as the rest of a sentence that begins with the key. */
function whyRefused(key: string, source: string): string {
  const reason = REFUSED_KEYS.get(key);
  if (reason !== undefined) {
    return `is not allowed, because a project's settings cannot ${reason}.\nRemove it, and pass --${key} on the command line.`;
  }
  if (['tool', 'synkti', 'run'].includes(key))
    return source.startsWith('[tool.synkti]')
      ? `is not a setting. Rename the header [tool.synkti.${key}] to [tool.synkti].`
      : 'is not a setting. Remove that header, and keep the keys below it.';
  return `is not a setting.${suggestion(key, ALLOWED_KEYS) || ` The settings are: ${ALLOWED_KEYS.join(', ')}.`}`;
}
