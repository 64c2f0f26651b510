/** Tells a user which entries of a working folder are sent or left out against their expectation. */
import { join, posix } from 'node:path';
import type { Advice } from '@synkti/client/terminal';
import { several } from '@synkti/core/text/format';
import { isDownload } from '../download/download-rules.ts';
import { type Scan, type ScanEntry, type ScanReason, shownPath } from './scan.ts';
import { RECORDS_FOLDER, withFolders } from './snakemake.ts';

/** Matches the folders that programs create when they need them, so the user is not told that they are left out. */
const CACHE_FOLDER = /(^|\/)(__pycache__|\.snakemake)(\/|$)/;

/**
 * Returns the topmost folders without a file. An archive has only files: entries for folders would change the digest of
 * unchanged work, and a program that creates such a folder would fail.
 */
export function emptyFolders(scan: Scan): string[] {
  const filled = withFolders([...scan.files, ...scan.withReason('no-room')]).add('.');
  return scan.folders
    .filter((path) => !filled.has(path) && filled.has(posix.dirname(path)) && !CACHE_FOLDER.test(path))
    .map((path) => `${path}/`);
}

const downloadFolders = ({ root, folders }: Scan): string[] =>
  folders.flatMap((path) => (isDownload(join(root, path)) ? `${path}/` : []));

/**
 * Returns the paths for a message, with one name for all records of a workflow, and one for all files of a virtual
 * environment.
 */
function groupedPaths({ environments }: Scan, entries: readonly ScanEntry[]): string[] {
  const records = new RegExp(`^(.*/)?\\${RECORDS_FOLDER}/`);
  const groupOf = (path: string): string =>
    environments.find((top) => path.startsWith(`${top}/`)) ?? records.exec(path)?.[0] ?? path;
  return [...new Set(entries.map(({ path }) => groupOf(path)))];
}

const pathsWithReason =
  (reason: ScanReason) =>
  (scan: Scan): string[] =>
    groupedPaths(
      scan,
      scan.withReason(reason).filter(({ kind, isEnvironment }) => kind !== 'folder' || isEnvironment),
    );

interface OmissionTopic extends Pick<Advice, 'text' | 'fix' | 'isRepeated'> {
  readonly paths: (scan: Scan) => readonly string[];
}

const TOPICS = {
  tracked: {
    text: 'Sent although they are ignored, because Git tracks them (.synktiignore can exclude them)',
    paths: pathsWithReason('tracked'),
  },
  records: {
    text: 'Sent although they are ignored, because they tell Snakemake what is outdated',
    paths: pathsWithReason('record'),
  },
  emptyFolders: {
    text: 'Not sent, because they have no files to send (add one, such as .keep)',
    paths: (scan) => emptyFolders(scan).filter((path) => !isDownload(join(scan.root, path))),
  },
  downloads: {
    text: 'Not sent, except for outputs, because "tasks get" downloaded them (--data sends them)',
    paths: downloadFolders,
  },
  withoutRoom: {
    text: 'Not sent, because the folder would be too large with them',
    paths: pathsWithReason('no-room'),
    isRepeated: true,
  },
  otherCase: {
    text: 'Not sent, because ignore rules match without regard to case (!NAME in .synktiignore includes them)',
    paths: ({ entries }) => entries.filter((one) => one.isOtherCase && one.reason !== 'data').map(shownPath),
    isRepeated: true,
  },
  excludedEnvironments: {
    text: 'Not sent although the task refers to them, because they are ignored (!NAME in .synktiignore includes them)',
    paths: pathsWithReason('excluded-environment'),
    isRepeated: true,
  },
  links: {
    text: 'Not sent, because they link to something that the task does not have',
    paths: pathsWithReason('link'),
    isRepeated: true,
  },
  gitLinks: {
    text: 'Not sent, because they link into .git, which can hold credentials',
    paths: pathsWithReason('git-link'),
    isRepeated: true,
  },
  environments: {
    text: 'Not sent, because virtual environments work only here',
    fix: 'To install packages on the node, use --setup. To send one anyway, add !NAME to .synktiignore.',
    paths: pathsWithReason('environment'),
  },
} satisfies Record<string, OmissionTopic>;

export type Omission = Advice & { readonly topic: keyof typeof TOPICS; readonly paths: readonly string[] };

/** Returns one note for each kind of entry that is sent or left out unexpectedly, with the paths concerned. */
export const omissionsIn = (scan: Scan): Omission[] =>
  Object.entries<OmissionTopic>(TOPICS).flatMap(([topic, { text, paths: find, ...rest }]) => {
    const paths = find(scan);
    if (paths.length === 0) return [];
    return { ...rest, topic: topic as Omission['topic'], text: `${text}: ${several(paths)}`, hasLabel: true, paths };
  });
