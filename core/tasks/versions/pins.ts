/**
 * The stored formats with which all executions of a submission get the same versions.
 *
 *     tasks/logs/versions/<pin set>/<subject>.<digest of its source>.json    Pins, which the first execution creates
 *     tasks/logs/<task>/<token>.versions.<subject>.<digest of the body>      UsedVersions, which each execution stores
 *
 * A pin set is named after the task or its array. So a retry, an extended sweep, and an attached Executor keep their
 * versions, whereas `--continue` has a new ID and resolves them again.
 *
 * Submitters cannot write below `tasks/logs/`, and the node itself computes the digest of the source, such as the files and
 * the command of a setup. Pins therefore reach only tasks that would have run the very same setup.
 */
import { FORMAT } from '../../formats.ts';
import type { Result } from '../../result.ts';
import { type Field, optional, type ReadBy, type Readers } from '../../spec/field.ts';
import { HOUR_MS, MIB } from '../../units.ts';
import { parentArrayId } from '../queue/arrays/arrays.ts';
import { readBounded } from '../queue/fields.ts';
import { LOGS } from '../queue/keys.ts';
import { metadataOf } from '../queue/metadata.ts';
import { type Run, type TaskSpec, taskKey } from '../queue/task.ts';

export const MAX_PINS_TEXT = 4 * MIB;
/** Pins expire with the logs, which can be after one day. An execution writes them again when they are this old. */
export const RENEW_PINS_MS = 6 * HOUR_MS;

/** What a list of versions is about. Each model has its own list, because a program can load one at any time. */
export type Subject = 'packages' | 'image' | `model-${string}`;

const text = (field: Field): string => field.text(/^[\s\S]*$/, 'a text');
const texts = (field: Field): readonly string[] => field.list(0, 100).map(text);
const time = (field: Field): number => field.integer(0, Number.MAX_SAFE_INTEGER);

const PINS = {
  versions: (field) => field.textMap(),
  /** When these versions were the newest ones. */
  resolvedMs: time,
  /** What a node needs to get the same versions: the reply of the installer, or the ID of an image. */
  replay: optional(text),
  /** This is part of the name of the cached folder, so that the packages have the same path on every node. */
  folder: optional(text),
  /** The notes on how these versions differ from those of the task that the submission continues. */
  notes: optional(texts),
  storedMs: optional(time),
} satisfies Readers;

export interface Pins extends ReadBy<typeof PINS> {}

const USED = {
  versions: (field) => field.textMap(),
  /** True if the execution did not get the pinned versions. Its notes then name the differences. */
  isChanged: (field) => field.boolean(false),
  notes: texts,
} satisfies Readers;

export interface UsedVersions extends ReadBy<typeof USED> {}

export const writeVersions = (value: Pins | UsedVersions): string =>
  JSON.stringify({ format: FORMAT.versions, ...value });

const parser =
  <R extends Readers>(readers: R) =>
  (body: string): Result<ReadBy<R>> =>
    readBounded('list of versions', body, MAX_PINS_TEXT, (field) => {
      field.format(FORMAT.versions);
      return field.fields(readers);
    });

export const parsePins: (body: string) => Result<Pins> = parser(PINS);
export const parseUsedVersions: (body: string) => Result<UsedVersions> = parser(USED);

export const pinSetOf = (spec: TaskSpec): string => metadataOf(spec).pins?.set ?? parentArrayId(spec) ?? spec.id;

const MAX_PREVIOUS_SETS = 5;

/** Returns the pin sets of the tasks that this one continues, the nearest first. A task that never started has no pins. */
export const previousPinSetsOf = (spec: TaskSpec): readonly string[] =>
  spec.continues === undefined
    ? []
    : (metadataOf(spec).pins?.previousSets ?? [spec.continues.id]).slice(0, MAX_PREVIOUS_SETS);

/** True if a task installs packages or runs an image, so that it has versions before its program starts. */
export const hasSoftware = ({ work, workdir }: TaskSpec): boolean =>
  work.kind === 'container' || workdir?.setup !== undefined;

export const pinsPrefix = (set: string, subject: Subject): string => `${LOGS}versions/${set}/${subject}.`;

export const pinsKey = (set: string, subject: Subject, sourceDigest: string): string =>
  `${pinsPrefix(set, subject)}${sourceDigest}.json`;

/** The digest lets a client find the different lists of a large array in one listing. */
export const usedVersionsKey = (task: Run, fencingToken: number, subject: Subject, bodyDigest: string): string =>
  `${LOGS}${taskKey(task)}/${fencingToken}.versions.${subject}.${bodyDigest}`;
