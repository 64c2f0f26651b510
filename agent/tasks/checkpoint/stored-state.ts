/** Describes a state of the checkpoint folder whose files are all in the bucket. */
import {
  type CheckpointDetails,
  MAX_OPEN_FILES,
  NO_DETAILS,
  type Overlay,
} from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import { isQuietState } from '@synkti/core/tasks/queue/checkpoints/checkpoint-states';
import { contentIdOf, type Manifest } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { BLOCK_BYTES } from '../../transfer/files.ts';
import type { CheckpointOrigin, StoredCheckpoint } from './origin.ts';
import type { Snapshot } from './snapshot-types.ts';

export interface StoredState extends Pick<Manifest, 'files' | 'emptyFolders' | 'links'> {
  readonly details: CheckpointDetails;
  /** How long the task had computed when it reached this state. */
  readonly doneMs: number;
}

export interface StoredStates {
  readonly newest: StoredState;
  /** The older state to fall back to if the newest one is unconfirmed, or null if there is none. */
  readonly quiet: StoredState | null;
}

export const NO_STATE: StoredState = { files: [], emptyFolders: [], links: [], details: NO_DETAILS, doneMs: 0 };

/** Returns the states that an execution starts with. The origin's other state is a fallback only if it is the older. */
export function initialStates(origin: CheckpointOrigin | null): StoredStates {
  if (origin === null) return { newest: NO_STATE, quiet: null };
  const toState = ({ manifest, checkpoint }: StoredCheckpoint): StoredState => ({
    files: manifest.files,
    emptyFolders: manifest.emptyFolders,
    links: manifest.links,
    details: manifest.details,
    doneMs: checkpoint.doneMs,
  });
  const { otherState } = origin;
  const quiet = otherState !== null && isQuietState(otherState.checkpoint) ? toState(otherState) : null;
  return { newest: toState(origin), quiet };
}

/**
 * True if two states have the same paths, contents, empty folders, links, and deletions. Times and modes do not count.
 */
export function isSameState(a: StoredState, b: StoredState): boolean {
  const fingerprint = ({ files, emptyFolders, links, details }: StoredState): string =>
    [
      ...files.map((file) => `${file.path}\0${contentIdOf(file)}`),
      ...emptyFolders,
      ...links.map(({ path, target }) => `${path}\0${target}`),
      ...details.symlinks.flatMap(({ path, text }) => (text === undefined ? [] : `${path}\0${text}`)),
      ...(details.overlay?.deleted ?? []).map((rawPath) => `/${rawPath}`),
    ]
      .sort()
      .join('\0');
  return a.files.length === b.files.length && fingerprint(a) === fingerprint(b);
}

/** Collects what a manifest lacks for an exact restore, such as times, links, holes, and the modes of folders. */
export function checkpointDetails(snapshot: Snapshot, overlay?: Omit<Overlay, 'deleted'>): CheckpointDetails {
  const { scan, files, deleted } = snapshot;
  const openFiles = snapshot.openFiles.filter(({ openMode }) => /write|stream|update/.test(openMode));
  const firstPaths = new Map<bigint, string>();
  const regularFiles = files.filter(({ path }) => !scan.symlinks.has(path));
  return {
    files: regularFiles.map(({ path, inode, modifiedNs, bytes, diskBytes }) => {
      const sameAs = firstPaths.get(inode);
      if (sameAs === undefined) firstPaths.set(inode, path);
      return {
        path,
        modifiedUs: toMicroseconds(modifiedNs),
        ...(sameAs === undefined ? {} : { sameAs }),
        ...(bytes - diskBytes >= BLOCK_BYTES && { diskBytes }),
      };
    }),
    folders: [...scan.folders].flatMap(([path, { modifiedNs, mode }]) =>
      path === '' ? [] : [{ path, mode, modifiedUs: toMicroseconds(modifiedNs) }],
    ),
    symlinks: [...scan.symlinks].map(([path, { rawTarget, rawText, modifiedNs }]) => ({
      path,
      target: rawTarget ?? '',
      ...(rawText === undefined ? {} : { text: rawText }),
      modifiedUs: toMicroseconds(modifiedNs),
    })),
    names: [...scan.escapedNames].map(([path, name]) => ({ path, name })),
    ...(openFiles.length > 0 && { openFiles: openFiles.slice(0, MAX_OPEN_FILES).map(({ path }) => path) }),
    ...snapshot.details,
    ...(overlay && snapshot.isOverlay && { overlay: { ...overlay, deleted } }),
  };
}

const toMicroseconds = (timeNs: bigint): number =>
  Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, Number(timeNs / 1_000n)));
