/** The versions of the software that an execution uses, and the sentences that tell users about a change. */
import { printable } from '../../text/printable.ts';

/**
 * Versions by name. A plain name is a Python package, whose version can also be `git+URL@COMMIT`. The other names are
 * `python`, `conda:NAME`, `image`, and `hf:REPOSITORY@BRANCH` for Hugging Face.
 */
export type Versions = Readonly<Record<string, string>>;

export const CONDA_PREFIX = 'conda:';

export interface VersionChange {
  readonly name: string;
  /** Null means that the package is not installed. */
  readonly before: string | null;
  readonly after: string | null;
}

export function compareVersions(before: Versions, after: Versions): VersionChange[] {
  const [old, now] = [new Map(Object.entries(before)), new Map(Object.entries(after))];
  return [...new Set([...old.keys(), ...now.keys()])]
    .sort()
    .map((name) => ({ name, before: old.get(name) ?? null, after: now.get(name) ?? null }))
    .filter((change) => change.before !== change.after);
}

/** A note has at most 1,000 characters, including the sentences around the list. */
const MAX_LIST_LENGTH = 650;
const MAX_LISTS = 20;

/** Names all changes, in as many lists as their length requires. */
function changeLists(changes: readonly VersionChange[]): string[] {
  const lists: string[] = [];
  for (const { name, before, after } of changes) {
    const item = printable(`${name} ${after ?? 'none'} (was: ${before ?? 'none'})`).replace(/\s+/g, ' ');
    const last = lists.at(-1);
    if (last !== undefined && last.length + item.length < MAX_LIST_LENGTH) lists[lists.length - 1] = `${last}, ${item}`;
    else lists.push(item.slice(0, MAX_LIST_LENGTH));
  }
  return lists.length <= MAX_LISTS ? lists : [...lists.slice(0, MAX_LISTS - 1), 'more than can be listed'];
}

/**
 * Returns why a task cannot resume with these versions, or null if it can. A program loads a model at any time, so a missing one is
 * no change. Neither are the installers, a fix of Python, or the build of a conda package, which depend on the node.
 */
export function changedVersionsText(saved: Versions, now: Versions): string | null {
  const essence = (name: string, version: string | null): string | undefined =>
    /^(conda:)?python$/.test(name) ? version?.split('.', 2).join() : version?.replace(/=.*/, '');
  const changes = compareVersions(saved, now).filter(
    ({ name, before, after }) =>
      before !== null &&
      after !== null &&
      !['pip', 'setuptools'].includes(name) &&
      essence(name, before) !== essence(name, after),
  );
  if (changes.length === 0) return null;
  const model = changes.find(({ name }) => name.startsWith('hf:'));
  const advice = model === undefined ? '' : `. To keep the model, load it with revision="${model.before}"`;
  return `versions have changed since its checkpoint: ${changeLists(changes)[0]}${advice}`;
}

/** Returns the notes about versions that changed within one submission. @param cause whole sentences */
export const mixedVersionNotes = (changes: readonly VersionChange[], cause: string): string[] =>
  changeLists(changes).map(
    (list) => `Versions have changed since this work began: ${list}. The results may mix both. ${cause}`,
  );

/** Returns the notes about the versions in which a task of `--continue` differs from the one that it continues. */
export const continuedVersionNotes = (changes: readonly VersionChange[], oldId: string): string[] =>
  changeLists(changes).map((list) => `This task has other versions than ${oldId}, which it continues: ${list}.`);
