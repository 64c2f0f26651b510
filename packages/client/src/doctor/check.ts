/** Creates the checks of `doctor`. All facts are read before the first check runs. */
import type { Failure, Success } from '@synkti/core/result';
import type { Facts } from './gather.ts';
import type { Fact, ReadError } from './gather-iam.ts';

export type Level = 'fine' | 'warning' | 'problem' | 'unknown';

export interface Finding {
  readonly check: string;
  readonly level: Level;
  readonly text: string;
  /** The command or change that fixes the problem. Null: there is nothing to fix, or no single command does it. */
  readonly fix: string | null;
}

type FactName<All> = { [K in keyof All]: All[K] extends Fact<unknown> ? K : never }[keyof All];
type Value<F> = F extends Success<infer V> ? V : never;
/** The facts with the values of some of them. */
type Known<All, K extends keyof All> = Omit<All, K> & { readonly [N in K]: Value<All[N]> };

/** Adds a finding of each level, with the command or change that fixes it. Returns undefined, so that a check can end with it. */
export type Add = Readonly<Record<Level, (text: string, fix?: string) => undefined>>;

interface CheckOptions<All, K> {
  readonly name: string;
  /** Facts that the check requires. If one of them cannot be read, its result is unknown. */
  readonly needs?: readonly K[];
  readonly applies?: (facts: All) => boolean;
}

/**
 * Returns the function that creates checks of one kind of facts. Its parameter `find` adds findings, and can return
 * sentences that apply if there are none.
 */
export const checksOn =
  <All>() =>
  <K extends FactName<All> = never>(
    { name, needs = [], applies = () => true }: CheckOptions<All, K>,
    find: (facts: Known<All, K>, add: Add) => string | readonly string[] | undefined,
  ): ((facts: All) => Finding[]) =>
  (facts) => {
    const findings: Finding[] = [];
    const as = (level: Level) => (text: string, fix?: string) =>
      void findings.push({ check: name, level, text, fix: fix ?? null });
    const add: Add = { fine: as('fine'), warning: as('warning'), problem: as('problem'), unknown: as('unknown') };
    if (!applies(facts)) return [];
    const values: Partial<Record<K, unknown>> = {};
    for (const need of needs) {
      const fact = facts[need] as Fact<unknown>;
      if (fact.ok) values[need] = fact.value;
      else add.unknown(unreadText(fact));
      if (!fact.ok) return findings;
    }
    const fine = find({ ...facts, ...values } as unknown as Known<All, K>, add) ?? [];
    if (findings.length === 0) for (const text of [fine].flat()) add.fine(text);
    return findings;
  };

/** Creates a check of a deployed cluster. */
export const checkOf = checksOn<Facts>();

const unreadText = ({ error }: Failure<ReadError>): string =>
  `Not checked: ${error.kind === 'not-emulated' ? 'the AWS emulator does not support this API.' : error.message}`;
