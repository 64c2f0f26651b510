/** Which refusals of a run do not apply: those that the user has answered with `--without`, and those that concern only AWS. */
import type { Session } from '@synkti/client';
import type { Advice } from '@synkti/client/terminal';

interface Waivers {
  readonly wanted: { readonly without: readonly string[] };
}

export const matchesWildcard = (name: string, pattern: string): boolean =>
  pattern.includes('*')
    ? new RegExp(`^${pattern.replace(/[^\w*]/g, '\\$&').replace(/\*+/g, '[^/]*')}$`).test(name)
    : name === pattern;

const plain = (path: string): string => path.replace(/^(\.\/)+|(?<=.)\/+$/g, '');

/** True if the user has chosen to go without this variable or path, or without a folder around it. */
export const isWaived = (without: readonly string[], name: string): boolean =>
  without.map(plain).some((one) => matchesWildcard(plain(name), one) || name.startsWith(`${one}/`));

/** True if the cluster's nodes have the files of this machine, as those of the emulator do. */
export const runsHere = ({ local, endpoint }: Session): boolean => local !== undefined || endpoint !== null;

/** Returns the advice without the refusals that the user has answered. What only AWS lacks is a note on this machine. */
export const openAdvice = (advice: readonly Advice[], { wanted }: Waivers, isHere: boolean): Advice[] =>
  advice
    .filter(({ refusal }) => refusal === undefined || !isWaived(wanted.without, refusal.without))
    .map((one) => (isHere && one.refusal?.isOnlyInAws ? { ...one, refusal: undefined, isRepeated: true } : one));
