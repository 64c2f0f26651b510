/** What a node knows about the tail that it writes into a lease. For a tail without these facts, see stored/tasks/tails.ts. */
import { hash32 } from '../../../rng.ts';
import { optional, type ReadBy, type Readers } from '../../../spec/field.ts';

/** Users see these words, also in JSON and in events. */
export type FailureCause =
  | 'time limit'
  | 'crashes its node'
  | 'out of memory'
  | 'out of disk'
  | 'changed its data'
  | 'download failed'
  | 'unsafe load'
  | 'missing input'
  | `SIG${string}`
  | `probably ${string}`;

export const MAX_CHANGED_FILE = 1_000;

/** What packages/node-scripts/run/install.py leaves in `failure.json` of the virtual environment if it fails. */
export const INSTALLER_FAILURE = {
  /** With `packages` and `build`, another list of packages may work. This is absent for all other problems. */
  problem: optional((field) => field.word<'index' | 'packages' | 'build'>()),
  /** A version of Python that has the wheels which the node's lacks. */
  python: optional((field) => field.text(/^[\d.]{1,16}$/, 'a version')),
} satisfies Readers;

export interface InstallerFailure extends ReadBy<typeof INSTALLER_FAILURE> {}

const FINDINGS = {
  /** This is absent if the exit code is all that the node knows. */
  cause: optional((field) => field.text(/^[\w ]{1,40}$/, 'a cause') as FailureCause),
  /** The file that the program has changed, inside its data. */
  changedFile: optional((field) => field.text(/^[\s\S]{0,1000}$/, 'a path')),
  /** The variables of the user's shell that a library has read in vain, with spaces between them. */
  unsetVariables: optional((field) => field.text(/^[\w ]{1,1000}$/, 'names of variables')),
  /** True if the setup has failed, so that the output in the tail is that of the setup. */
  isOfSetup: optional((field) => field.boolean(false)),
  installer: optional((field): InstallerFailure => field.kept(INSTALLER_FAILURE)),
} satisfies Readers;

/** What a node has found out about a failure. */
export interface Findings extends ReadBy<typeof FINDINGS> {}

/** Ties a lease's facts and its excerpt to their tail. A stored lease can have those of an earlier tail, and readers ignore them. */
export const tailHash = (tail: string): number => hash32(tail);

export const TAIL_FACTS = {
  tailHash: (field) => field.integer(0, 2 ** 32),
  /** The length of the lines that the node has added to the end of the program's output. */
  nodeChars: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
  ...FINDINGS,
} satisfies Readers;

/** These two keys of a lease. */
export interface DescribedTail {
  readonly tail: string;
  readonly tailFacts?: ReadBy<typeof TAIL_FACTS>;
}

/** Returns the part of a program's output that a tail still has, after the node's lines have pushed out its start. */
export function keptOf(printed: string, tail: string): string {
  let kept = printed;
  while (!tail.startsWith(kept)) kept = kept.slice(1);
  return kept;
}

/** @param printed the tail before the node has added its own lines */
export function describeTail(tail: string, printed: string, findings: Findings = {}): DescribedTail {
  const nodeChars = tail.slice(keptOf(printed, tail).length).replace(/^\n/, '').length;
  return { tail, tailFacts: { ...findings, tailHash: tailHash(tail), nodeChars } };
}

/** Returns undefined if a node that does not know the facts has written the tail. It keeps those of an earlier one. */
export const factsOf = ({ tail, tailFacts }: DescribedTail): DescribedTail['tailFacts'] =>
  tailFacts?.tailHash === tailHash(tail) ? tailFacts : undefined;

/** Returns the tail without the lines that the node is known to have added. */
export const printedTail = (lease: DescribedTail): string =>
  lease.tail.slice(0, lease.tail.length - (factsOf(lease)?.nodeChars ?? 0));
