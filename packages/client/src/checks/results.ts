/** What a check of a rehearsal or a drill has found. */

/** A guarantee of Synkti, and its result in this run. */
export interface CheckResult {
  readonly id: string;
  readonly text: string;
  /** `skip`: the run had no event that the check applies to, or did not record it. */
  readonly state: 'pass' | 'fail' | 'skip';
  readonly figure: string;
  /** The first reasons for a failure, one line each. */
  readonly because: readonly string[];
  /** The first reason without its place and its advice, if the check can tell them apart. */
  readonly cause?: string;
  /** True if the lag of a rehearsal's machine explains the failure. */
  readonly tooBusy?: true;
}

/** Null: the check is skipped. */
export type Finding = {
  readonly figure: string;
  readonly because: readonly string[];
  readonly cause?: string | undefined;
  /** Replaces the text of the check if the run proved something else. */
  readonly text?: string;
} | null;

const MAX_REASONS = 5;

/** A check and its finding in this run. */
export interface Check {
  readonly id: string;
  readonly text: string;
  readonly finding: Finding;
}

/** Combines texts and findings in the order of the findings. */
export const checksOf = <Id extends string>(
  texts: Readonly<Record<Id, string>>,
  findings: Readonly<Partial<Record<Id, Finding>>>,
): Check[] => (Object.keys(findings) as Id[]).map((id) => ({ id, text: texts[id], finding: findings[id] ?? null }));

export function resultOf({ id, text, finding }: Check): CheckResult {
  if (finding === null) return { id, text, state: 'skip', figure: '-', because: [] };
  const { because, figure, cause } = finding;
  const more = because.length - MAX_REASONS;
  return {
    id,
    text: finding.text ?? text,
    state: because.length === 0 ? 'pass' : 'fail',
    figure,
    because: more > 0 ? [...because.slice(0, MAX_REASONS), `and ${more} more`] : because,
    ...(cause !== undefined && { cause }),
  };
}
