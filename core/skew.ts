/**
 * Only the previous release runs beside this one: in an upgrade, after a rollback, and on a colleague's machine. This file has
 * all that we write only for that release. Each entry of `SKEW` names the last release that needs it, and a test fails once that
 * is no longer the previous one. Then delete the entry with its code. core/stored/ keeps reading what it has written.
 */
import { FORMAT } from './formats.ts';
import { hash32 } from './rng.ts';

/** The last release that needs each of the functions and constants below. */
export const SKEW = {
  manifestText: '0.10.0',
  askingForChunks: '0.10.0',
  tailHash: '0.10.0',
  GOSSIP_RULES: '0.10.0',
  ABILITIES: '0.10.0',
} as const;

interface WrittenManifest {
  readonly emptyFolders: readonly string[];
  readonly links: readonly { readonly path: string; readonly target: string }[];
  readonly isConfirmed: boolean;
}

/** Serializes a manifest. That release finds its links among the empty folders, and takes a final newline for `isConfirmed`. */
export function manifestText<T extends WrittenManifest>(manifest: T): string {
  const ends = manifest.links.flatMap(({ path, target }, index) => [
    `.synkti-links/${index}/from/${path}`,
    `.synkti-links/${index}/to${target === '' ? '' : `/${target}`}`,
  ]);
  const text = JSON.stringify({ ...manifest, emptyFolders: [...manifest.emptyFolders, ...ends] });
  return manifest.isConfirmed ? `${text}\n` : text;
}

interface SubmittedTask {
  readonly checkpoint: object | null;
  readonly requires?: readonly string[] | undefined;
}

/** Its nodes upload whole files, unless a task requires the feature `chunks`. */
export const askingForChunks = <T extends SubmittedTask>(task: T): T =>
  task.checkpoint === null || task.requires?.includes('chunks')
    ? task
    : { ...task, format: FORMAT.taskWithFeatures, requires: [...(task.requires ?? []), 'chunks'] };

/** Its nodes replace the tail of a lease, but keep the excerpt and the facts of the old one. So both have the hash of their tail. */
export const tailHash = (tail: string): number => hash32(tail);

/** Its nodes choose their deciding node and place replicas by other rules, unless each gossip record has `rules=` with this value. */
export const GOSSIP_RULES = '0.5';

/** Its command line refuses `cancel --keep-files`, and doubts a task's versions, unless the node lists these abilities. */
export const ABILITIES = ['keep-files', 'keep-last-save', 'versions'] as const;
