/** The settings of `synkti up` that connect a cluster to a team's buckets, network, and secrets. Each is a list. Pure. */
import { VARIABLE } from '@synkti/core/spec/secrets';
import { UserError } from '@synkti/core/text/user-error';

interface ListRule {
  readonly flag: string;
  /** Items become part of a template, so stored ones must match this too. */
  readonly pattern: RegExp;
  /** The limits keep the roles, the spec, and the tags of a node within the quotas of AWS. */
  readonly max: number;
  /** Says what is wrong with an item that does not match, as the rest of a sentence that begins with the flag. */
  readonly explain: (item: string) => string;
  /** A flag may not have such an item, although a stored list may. */
  readonly refused?: RegExp;
  readonly normalize?: (item: string) => string;
}

const quoted = (item: string): string => JSON.stringify(item.slice(0, 80));

const bucketRule = (flag: string): ListRule => ({
  flag,
  pattern: /^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/,
  max: 10,
  normalize: (item) => item.replace(/^(s3:\/\/|arn:aws[a-z-]*:s3:::)|\/$/gi, ''),
  explain: (item) =>
    /^[a-z0-9][a-z0-9.-]*\//.test(item)
      ? `grants access to a whole bucket, so use ${quoted(item.replace(/\/.*/s, ''))} instead of ${quoted(item)}. To limit programs to one prefix, write an IAM policy and attach it with --policy.`
      : `expects the name of an S3 bucket, such as my-data, but got ${quoted(item)}.`,
});

/** The characters that a tag may have. IAM allows fewer characters in a tag than EC2 does, and the stack has roles. */
const TAG_CHARACTERS = String.raw`\p{L}\p{N} _.:/+@\-`;
const RESERVED_TAG = /^(aws:|synkti:|name=)/i;
/** Matches names that people often ask for, but that the repository of Amazon Linux 2023 does not have. */
const FOREIGN_PACKAGE = /^(ffmpeg|build-essential|libgl1.*|libsndfile1|lib.*-dev|python3.*-dev)$/;
/**
 * Matches the Debian names that guides to OpenCV list. A stack can have stored them, so only a flag is refused for
 * them.
 */
const DEBIAN_LIBRARY = /^(libsm6|libxext6|libxrender1|libglib2\.0-0|libgomp1)$/;

export const LIST_RULES = {
  readBuckets: bucketRule('--read-bucket'),
  writeBuckets: bucketRule('--write-bucket'),
  policies: {
    flag: '--policy',
    pattern: /^arn:aws[a-z-]*:iam::(aws|\d{12}):policy\/[\w+=.@/-]{1,640}$/,
    // A role can have ten, and the CDK uses one if the grants for buckets are long.
    max: 9,
    explain: (item) =>
      `expects the ARN of a managed policy, such as arn:aws:iam::aws:policy/AmazonSQSFullAccess, but got ${quoted(item)}.`,
  },
  subnets: {
    flag: '--subnets',
    pattern: /^subnet-[0-9a-f]{8,17}$/,
    max: 6,
    explain: (item) =>
      `expects subnet IDs separated by commas, such as subnet-0123456789abcdef0, but got ${quoted(item)}.`,
  },
  tags: {
    flag: '--tag',
    pattern: new RegExp(`^(?!${RESERVED_TAG.source})[${TAG_CHARACTERS}]{1,128}=[${TAG_CHARACTERS}=]{1,255}$`, 'iu'),
    max: 20,
    normalize: (item) => item.normalize('NFC').replace(/ *= */, '='),
    explain: (item) =>
      RESERVED_TAG.test(item)
        ? `cannot set ${quoted(item)}, because the key Name and the prefixes aws: and synkti: are reserved.`
        : `expects KEY=VALUE, but got ${quoted(item)}. Both parts may contain letters, digits, spaces, and _ . : / + @ -, with up to 128 characters in the key and 255 in the value.`,
  },
  systemPackages: {
    flag: '--system-packages',
    pattern: new RegExp(`^(?!${FOREIGN_PACKAGE.source})\\w[\\w.+-]{0,63}$`),
    refused: DEBIAN_LIBRARY,
    max: 40,
    explain: (item) =>
      FOREIGN_PACKAGE.test(item) || DEBIAN_LIBRARY.test(item)
        ? `installs packages of Amazon Linux 2023, which has none named ${quoted(item)}. ${item === 'ffmpeg' ? 'Add --with conda:ffmpeg to your run command instead.' : 'That is a Debian name. Nodes already have a compiler and the libraries for OpenCV, and header packages end in -devel.'}`
        : `expects package names separated by commas, such as graphviz,libpq-devel, but got ${quoted(item)}.`,
  },
  secrets: {
    flag: '--secret',
    pattern: new RegExp(`^(?!SYNKTI_)${VARIABLE.source}`),
    max: 10,
    // The user may have typed the value, so the message does not repeat the item.
    explain: () =>
      'expects only the name of a secret, such as PIP_INDEX_URL. A name consists of letters, digits, and underscores, and cannot start with SYNKTI_. Store the value first:\n  synkti secrets set NAME --cluster CLUSTER',
  },
} as const satisfies Record<string, ListRule>;

export type ListName = keyof typeof LIST_RULES;
/** The value of each of these settings, as a sorted list. A tag has the form KEY=VALUE. */
export type TeamSettings = Readonly<Record<ListName, readonly string[]>>;

export const LIST_NAMES = Object.keys(LIST_RULES) as readonly ListName[];

/** Builds an object that has the result of `make` for each setting that is a list. */
export const forEachList = <T>(make: (name: ListName) => T): Record<ListName, T> =>
  Object.fromEntries(LIST_NAMES.map((name) => [name, make(name)])) as Record<ListName, T>;

export const NO_TEAM_SETTINGS: TeamSettings = forEachList(() => []);

export const splitTag = (tag: string): [key: string, value: string] => [
  tag.slice(0, tag.indexOf('=')),
  tag.slice(tag.indexOf('=') + 1),
];

/** Returns the buckets that tasks may read or write, without duplicates. */
export const bucketsOf = ({ readBuckets, writeBuckets }: TeamSettings): string[] => [
  ...new Set([...readBuckets, ...writeBuckets]),
];

/** True if the settings give tasks an IAM role. Without a role, tasks have no AWS credentials at all. */
export const hasTaskRole = (settings: TeamSettings): boolean =>
  bucketsOf(settings).length + settings.policies.length > 0;

/**
 * Parses and validates the items of a list, and returns them sorted. The value `none` gives an empty list.
 * @param text the values of all occurrences of the flag, separated by commas.
 * @throws UserError
 */
export function readList(name: ListName, text: string, cluster: string): readonly string[] {
  const { flag, pattern, refused, max, explain, normalize = (item) => item }: ListRule = LIST_RULES[name];
  const words = text.split(name === 'tags' ? ',' : /[\s,]+/).flatMap((word) => word.trim() || []);
  // An unset shell variable must not remove a setting.
  if (words.length === 0) throw new UserError(`${flag} is empty. To remove the setting, use ${flag} none.`);
  if (words.some((word) => word.toLowerCase() === 'none')) {
    if (words.length === 1) return [];
    throw new UserError(`${flag} none removes the setting, so you cannot combine it with other values.`);
  }
  const items = [...new Set(words.map(normalize))].sort();
  const invalid = items.find((item) => !pattern.test(item) || refused?.test(item));
  if (invalid !== undefined) throw new UserError(`${flag} ${explain(invalid).replace(/CLUSTER$/, cluster)}`);
  if (items.length > max) throw new UserError(`${flag} accepts at most ${max} values, but got ${items.length}.`);
  if (name === 'tags') refuseRepeatedKeys(items);
  return items;
}

/**
 * Checks that the values of a list are not separated by spaces. In `up --read-bucket a b`, the second bucket would
 * become the name of a new cluster.
 * @throws UserError
 */
export function refuseSpacedList(words: readonly string[]): void {
  const split = words.flatMap((word) => /^(--[a-z-]+)=(.*)/s.exec(word)?.slice(1) ?? word);
  for (const { flag } of Object.values(LIST_RULES)) {
    if (!split.some((word, index) => word === flag && /^[^-]/.test(split[index + 2] ?? ''))) continue;
    throw new UserError(
      `Separate the values of ${flag} with commas instead of spaces.\nIf the last word is the name of the cluster, pass it with --cluster.`,
    );
  }
}

/** Checks that no two tags have the same key. IAM ignores the case of a key. */
function refuseRepeatedKeys(tags: readonly string[]): void {
  const keys = tags.map((tag) => splitTag(tag)[0].toLowerCase());
  const repeated = keys.find((key, index) => keys.indexOf(key) < index);
  if (repeated !== undefined) throw new UserError(`--tag sets the key ${quoted(repeated)} twice. Keep one value.`);
}
