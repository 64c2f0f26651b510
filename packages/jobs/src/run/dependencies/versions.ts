/** Reads requirements (PEP 508). Whether a version satisfies one is for uv to decide. */

/** Returns the normalized name with which a requirement starts. It also normalizes extras and groups. */
export const packageName = (requirement: string): string =>
  (/[\w.-]+/.exec(requirement)?.[0] ?? '').replace(/[-_.]+/g, '-').toLowerCase();

export interface Requirement {
  readonly name: string;
  readonly extras: readonly string[];
  /** The conditions on the version, such as `>=1.2`. */
  readonly clauses: readonly string[];
  readonly hasUrl: boolean;
}

/** Splits a requirement into its normalized name, its extras, and its version clauses. It ignores markers. */
export function parseRequirement(text: string): Requirement {
  const [, extras = '', rest = ''] = /^\s*[\w.-]+\s*(?:\[(.*?)\])?\s*([^;]*)/.exec(text) ?? [];
  const hasUrl = rest.startsWith('@');
  const clauses = hasUrl ? [] : (rest.replace(/\s+--.*|\s/g, '').match(/(?:[<>]=?|[=~!]==?)[\w.*+!-]+/g) ?? []);
  return { name: packageName(text), extras: (extras.match(/[\w.-]+/g) ?? []).map(packageName), clauses, hasUrl };
}

/** Removes a suffix such as `+cpu`, which no version on PyPI has. */
export const publicVersion = (version: string): string => version.replace(/\+.*/, '');
