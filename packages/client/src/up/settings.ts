/** The settings of `synkti up`: their flags, their limits, and the command that changes them. Pure. */
import { knownGpuModel } from '@synkti/core/hardware/gpu-models';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import { durationMs, showDuration } from '@synkti/core/text/values';
import { DAY_MS, SECOND_MS } from '@synkti/core/units';
import { GPU_MODELS } from './instance-types.ts';
import {
  LIST_NAMES,
  LIST_RULES,
  type ListName,
  NO_TEAM_SETTINGS,
  readList,
  type TeamSettings,
} from './team-settings.ts';

export interface UpSettings extends TeamSettings {
  /** The GPU models are sorted, and spelled as EC2 does. */
  readonly gpus: readonly string[];
  /** All nodes together have at most this many vCPUs. */
  readonly maxVcpus: number;
  readonly python: string;
  /** This is the ARN of a managed policy. A flag can also give its name, which the plan resolves. */
  readonly permissionsBoundary: string | null;
  /** This is the ARN of a KMS key, or null for the account's default key. A flag can also give its ID or an alias. */
  readonly volumeKey: string | null;
  /** A node without tasks stays for this long. If it is null, the time depends on the node's price. */
  readonly idleTimeoutSeconds: number | null;
}

/** The name of each list among the parsed flags. The parser of the command line derives these names from the flags. */
const OPTION_NAMES = {
  readBuckets: 'readBucket',
  writeBuckets: 'writeBucket',
  policies: 'policy',
  subnets: 'subnets',
  tags: 'tag',
  systemPackages: 'systemPackages',
  secrets: 'secret',
} as const;

export type SettingFlags = {
  readonly [K in
    | 'gpus'
    | 'maxVcpus'
    | 'python'
    | 'permissionsBoundary'
    | 'volumeKey'
    | 'idleTimeout'
    | (typeof OPTION_NAMES)[ListName]]?: string;
};

export const DEFAULT_NAME = 'default';
/** The default settings, which are those of the app of `init tasks`. */
export const DEFAULTS: UpSettings = {
  gpus: [],
  maxVcpus: 128,
  python: '3.12',
  permissionsBoundary: null,
  volumeKey: null,
  idleTimeoutSeconds: null,
  ...NO_TEAM_SETTINGS,
};
export const MAX_NODES = 20;
/** The versions of Python that nodes can have. Amazon Linux 2023 has packages of them. */
export const NODE_PYTHONS: readonly string[] = ['3.11', '3.12', '3.13', '3.14'];
/** The highest value of `--max-vcpus`. The largest type has 192 vCPUs, so a higher limit would never apply. */
const MAX_VCPU_LIMIT = MAX_NODES * 192;

export const KEY_ARN = /^arn:aws[a-z-]*:kms:[a-z0-9-]+:\d{12}:key\/[\w-]+$/;

/** Formats a list as the value of a flag: separated by commas, or `none` if it is empty. */
export const listText = (items: readonly string[]): string => items.join(',') || 'none';

export const idleTimeoutText = (seconds: number | null): string =>
  seconds === null ? 'default' : seconds === 0 ? '0s' : showDuration(seconds * SECOND_MS);

/** Returns the command that changes these settings of a cluster, and keeps its others. */
export const upCommand = (
  cluster: string,
  { gpus, maxVcpus, python, permissionsBoundary, volumeKey, idleTimeoutSeconds, ...lists }: Partial<UpSettings> = {},
): string =>
  [
    `synkti up --cluster ${cluster}`,
    ...(gpus === undefined ? [] : [`--gpus ${shellWord(listText(gpus))}`]),
    ...(maxVcpus === undefined ? [] : [`--max-vcpus ${maxVcpus}`]),
    ...(python === undefined ? [] : [`--python ${shellWord(python)}`]),
    ...(permissionsBoundary === undefined
      ? []
      : [`--permissions-boundary ${shellWord(permissionsBoundary ?? 'none')}`]),
    ...(volumeKey === undefined ? [] : [`--volume-key ${shellWord(volumeKey ?? 'none')}`]),
    ...(idleTimeoutSeconds === undefined ? [] : [`--idle-timeout ${idleTimeoutText(idleTimeoutSeconds)}`]),
    ...LIST_NAMES.flatMap((name) =>
      lists[name] ? `${LIST_RULES[name].flag} ${shellWord(listText(lists[name]))}` : [],
    ),
  ].join(' ');

/** Returns only the settings that the flags name. @throws UserError */
export const namedSettings = (
  { gpus, maxVcpus, python, permissionsBoundary, volumeKey, idleTimeout, ...lists }: SettingFlags,
  cluster: string,
): Partial<UpSettings> => ({
  ...(gpus !== undefined && { gpus: readGpuModels(gpus) }),
  ...(maxVcpus !== undefined && { maxVcpus: readMaxVcpus(maxVcpus) }),
  ...(python !== undefined && { python: readPython(python) }),
  ...(permissionsBoundary !== undefined && { permissionsBoundary: readBoundary(permissionsBoundary) }),
  ...(volumeKey !== undefined && { volumeKey: readVolumeKey(volumeKey) }),
  ...(idleTimeout !== undefined && { idleTimeoutSeconds: readIdleTimeout(idleTimeout) }),
  ...Object.fromEntries(
    LIST_NAMES.flatMap((name) => {
      const text = lists[OPTION_NAMES[name]];
      return text === undefined ? [] : [[name, readList(name, text, cluster)]];
    }),
  ),
});

/** Parses `--gpus` into a sorted list of models, which is empty for `none`. @throws UserError */
function readGpuModels(text: string): readonly string[] {
  if (text.toLowerCase() === 'none') return [];
  const models = text.split(',').map((word) => {
    const model = knownGpuModel(word.trim());
    if (model !== undefined && GPU_MODELS.includes(model)) return model;
    if (model !== undefined) {
      throw new UserError(
        `--gpus ${model} requires a CDK app in which you list the instance types. To create one, run:\n  synkti init tasks --gpu`,
      );
    }
    const count = /(^|:)\d+$/.test(word) ? ' You choose the number of GPUs when you run a task.' : '';
    throw new UserError(
      `--gpus takes models, such as L4 or L4,A10G, or none, not "${word.slice(0, 40)}".${count}\nThe available models are ${GPU_MODELS.join(', ')}.`,
    );
  });
  return [...new Set(models)].sort();
}

function readMaxVcpus(text: string): number {
  const limit = Number(text);
  if (/^\d+$/.test(text) && limit >= 2 && limit <= MAX_VCPU_LIMIT) return limit;
  throw new UserError(`--max-vcpus must be a whole number from 2 to ${MAX_VCPU_LIMIT}, not "${text.slice(0, 40)}".`);
}

/**
 * Parses `--idle-timeout` into seconds, or null for the default. A number needs a unit, because other tools take 30 for
 * minutes, and Synkti's other flags for seconds.
 */
function readIdleTimeout(text: string): number | null {
  if (text.toLowerCase() === 'default') return null;
  const ms = Number(text) > 0 ? null : durationMs(text);
  if (ms !== null && ms <= DAY_MS && ms % SECOND_MS === 0) return ms / SECOND_MS;
  throw new UserError(
    `--idle-timeout expects whole seconds from 0s to 24h with a unit, such as 30m or 1h30m, or default, but got "${text.slice(0, 40)}".`,
  );
}

/** Validates the value of `--permissions-boundary`, and returns null for `none`. @throws UserError */
function readBoundary(text: string): string | null {
  if (text.toLowerCase() === 'none') return null;
  if (LIST_RULES.policies.pattern.test(text) || /^\w[\w+=.@/-]{0,639}$/.test(text)) return text;
  throw new UserError(
    `--permissions-boundary expects the name or the ARN of a managed policy, or none, but got "${text.slice(0, 80)}".`,
  );
}

/** Validates the value of `--volume-key`, and returns null for `none`. @throws UserError */
function readVolumeKey(text: string): string | null {
  if (text.toLowerCase() === 'none') return null;
  if (
    KEY_ARN.test(text) ||
    /^((arn:aws[a-z-]*:kms:[a-z0-9-]+:\d{12}:)?alias\/[\w/-]+|(mrk-)?[0-9a-f-]{32,36})$/.test(text)
  )
    return text;
  throw new UserError(
    `--volume-key expects the ARN, the ID, or an alias of a KMS key, such as alias/ebs, or none, but got "${text.slice(0, 80)}".`,
  );
}

/**
 * Returns the Python for a new cluster: the user's own if nodes offer it, and otherwise the default. A newer Python
 * than nodes offer gets their newest one, because its projects may require more than the default.
 */
export function defaultPython(own: string | null): string {
  const newest = NODE_PYTHONS.at(-1) ?? DEFAULTS.python;
  if (own !== null && own.localeCompare(newest, 'en', { numeric: true }) > 0) return newest;
  return NODE_PYTHONS.find((one) => one === own) ?? DEFAULTS.python;
}

function readPython(text: string): string {
  if (NODE_PYTHONS.includes(text)) return text;
  throw new UserError(
    `Python "${text.slice(0, 40)}" is not available on the nodes. Use one of ${NODE_PYTHONS.join(', ')}.`,
  );
}
