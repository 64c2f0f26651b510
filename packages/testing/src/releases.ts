/** The releases that this version must work with. Their code comes from the history of Git. */
import { spawnSync } from 'node:child_process';

/** Oldest first. The checks of a release also protect its users from later ones. */
export const RELEASES = [
  { version: '0.1.0', commit: 'bce20a4f' },
  { version: '0.2.0', commit: '2f0f8110' },
  { version: '0.3.0', commit: 'b90a70cb' },
  { version: '0.4.0', commit: '35d216ef' },
  { version: '0.5.0', commit: 'e197f007' },
  { version: '0.6.0', commit: '460cf50b' },
  { version: '0.7.0', commit: '2cf95f93' },
  { version: '0.8.0', commit: 'd50abdc0' },
  { version: '0.9.0', commit: 'ea48e0c0' },
  { version: '0.10.0', commit: 'f753910d' },
  { version: '0.11.0', commit: '5f9cf5b9' },
] as const;

export type Version = (typeof RELEASES)[number]['version'];

/** The only release that runs beside this version. Of the others, only what they have stored must work. */
export const PREVIOUS = releaseOf();

/** Without a version, it returns the newest release. */
export function releaseOf(version?: string): (typeof RELEASES)[number] {
  const found = RELEASES.findLast((one) => version === undefined || one.version === version);
  if (found !== undefined) return found;
  throw new Error(`There is no release "${version}". Use one of ${RELEASES.map((one) => one.version).join(', ')}.`);
}

/** Without this variable, tests that need the code of a release are skipped if it is missing. With it, they fail. */
const IS_REQUIRED = process.env.SYNKTI_TEST_HISTORY === 'required';

export const hasCommit = (commit: string): boolean =>
  spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: import.meta.dirname }).status === 0;

/** Options for tests that run the code of a release. A shallow clone and a source archive do not contain it. */
export const NEEDS_HISTORY = {
  tags: ['history'],
  skip: !IS_REQUIRED && !RELEASES.every(({ commit }) => hasCommit(commit)),
};

/** Compares the numbers, because as a text, 0.10.0 would come before 0.9.0. */
export const isLater = (version: string, than: string): boolean =>
  version.localeCompare(than, 'en', { numeric: true }) > 0;
