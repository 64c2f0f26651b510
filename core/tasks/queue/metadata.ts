/**
 * What a client stores in a task beside its options, mostly for later clients. Nodes keep keys that they do not
 * know. Nothing validates them at submission, so a damaged value counts as absent.
 */
import { TASK_ID } from './fields.ts';
import type { TaskSpec } from './task.ts';

export interface TaskMetadata {
  /** Who has submitted the task, and from which commit. */
  readonly labels?: { readonly user?: string; readonly commit?: string; readonly dirty?: boolean };
  /** The project's path on the user's machine, and the folder in it in which the program runs. */
  readonly runPlace?: {
    readonly root?: string;
    readonly directory?: string;
    /** The script that the command finally starts, behind any wrappers. */
    readonly script?: string | undefined;
  };
  /** The fields as the user gave them to `run`, which `--continue` takes over. */
  readonly runSettings?: {
    /** The absolute path of the folder in which the program runs. */
    readonly root?: string;
    /** True if `data` first came from the project's settings. */
    readonly hasProjectData?: boolean;
    readonly [field: string]: unknown;
  };
  /** What the last lines of `run` and `run --attach` repeat. */
  readonly runWarnings?: {
    readonly texts?: readonly string[];
    /** The folders that have files on the user's machine, but start empty on the node. */
    /** The user's versions of the packages that have no pin, as `name==version`. */
    readonly versions?: readonly string[];
  };
  /** The standard streams of the program: see reports/streams.ts. With this, it writes into pipes instead of its log. */
  readonly runStreams?: {
    /** Whether stdout is mixed with stderr, can be told from it, or is also stored as a whole. */
    readonly stdout?: 'merged' | 'apart' | 'file';
    /** The path of the user's file that the archive has as the input. It is empty if that path is unknown. */
    readonly stdin?: string;
  };
  /** How nodes keep the task's versions: see ../versions/pins.ts. */
  readonly pins?: {
    /** True if the setup is nothing but the installer of `run`, which can repeat an installation. */
    readonly hasInstaller?: boolean;
    /** The pin set that the tasks of one file share. Without it, the set is named after the task or its array. */
    readonly set?: string;
    /** The pin sets of the continued task and of those before it. Without this, it is the ID that the user has named. */
    readonly previousSets?: readonly string[];
  };
}

const isText = (value: unknown): boolean => typeof value === 'string';
const isFlag = (value: unknown): boolean => typeof value === 'boolean';
const isId = (value: unknown): boolean => typeof value === 'string' && TASK_ID.test(value);
const isIds = (value: unknown): boolean => Array.isArray(value) && value.every(isId);
const isTexts = (value: unknown): boolean => Array.isArray(value) && value.every(isText);

const CHECKS: Readonly<Record<keyof TaskMetadata, Readonly<Record<string, (value: unknown) => boolean>>>> = {
  labels: { user: isText, commit: isText, dirty: isFlag },
  runPlace: { root: isText, directory: isText, script: isText },
  runSettings: { root: isText, hasProjectData: isFlag },
  runWarnings: { texts: isTexts, versions: isTexts },
  runStreams: { stdout: isText, stdin: isText },
  pins: { hasInstaller: isFlag, set: isId, previousSets: isIds },
};

export function metadataOf(spec: TaskSpec | null): TaskMetadata {
  const stored = Object.entries(CHECKS).flatMap(([key, checks]) => {
    const table: unknown = spec === null ? undefined : Reflect.get(spec, key);
    if (typeof table !== 'object' || table === null) return [];
    const valid = Object.entries(table).filter(
      ([name, value]) => !Object.hasOwn(checks, name) || checks[name]?.(value),
    );
    return [[key, Object.fromEntries(valid)]];
  });
  return Object.fromEntries(stored);
}

export const withMetadata = (task: TaskSpec, metadata: TaskMetadata): TaskSpec => ({ ...task, ...metadata });

export const withPins = (task: TaskSpec, pins: NonNullable<TaskMetadata['pins']>): TaskSpec =>
  withMetadata(task, { pins: { ...metadataOf(task).pins, ...pins } });
