/** Reads requirements (PEP 508), and compares their versions (PEP 440) as far as a message needs it. */

/** Returns the normalized name with which a requirement starts. It also normalizes extras and groups. */
export const packageName = (requirement: string): string =>
  (/[\w.-]+/.exec(requirement)?.[0] ?? '').replace(/[-_.]+/g, '-').toLowerCase();

export interface Requirement {
  readonly name: string;
  readonly extras: readonly string[];
  /** The conditions on the version, such as `>=1.2`. */
  readonly clauses: readonly string[];
  readonly url: string | undefined;
  readonly hasMarker: boolean;
}

export function parseRequirement(text: string): Requirement {
  const [, extras = '', rest = ''] = /^\s*[\w.-]+\s*(?:\[(.*?)\])?\s*([^;]*)/.exec(text) ?? [];
  const url = /^@\s*(\S+)/.exec(rest)?.[1];
  const clauses = url === undefined ? (rest.match(/(?:[<>]=?|[=~!]==?)\s*[\w.*+!-]+/g) ?? []) : [];
  return {
    name: packageName(text),
    extras: (extras.match(/[\w.-]+/g) ?? []).map(packageName),
    clauses: clauses.map((clause) => clause.replace(/\s/g, '')),
    url,
    hasMarker: text.includes(';'),
  };
}

/** Removes a suffix such as `+cpu`, which no version on PyPI has. */
export const publicVersion = (version: string): string => version.replace(/\+.*/, '');

const VERSION = /^v?(\d+(?:\.\d+)*)(?:\.?(a|b|rc)(\d+))?(?:\.post(\d+))?(?:\.dev(\d+))?$/;
const RELEASE_PARTS = 8;

/** Returns numbers that sort as the versions do, or null for a rare spelling. */
function sortKey(version: string): number[] | null {
  const [, release, phase, pre = 0, post, dev] = VERSION.exec(publicVersion(version)) ?? [];
  if (release === undefined) return null;
  const parts = release.split('.');
  const isEarly = phase === undefined && post === undefined && dev !== undefined;
  const stage = isEarly ? -1 : ['a', 'b', 'rc', undefined].indexOf(phase);
  const padded = Array.from({ length: RELEASE_PARTS }, (_, at) => parts[at] ?? 0);
  return [...padded, stage, pre, post ?? -1, dev ?? Number.MAX_SAFE_INTEGER].map(Number);
}

/** Returns true only if the version certainly fails one of the clauses. */
export const contradicts = (version: string, clauses: readonly string[]): boolean =>
  clauses.some((clause) => {
    const [, operator = '', named = '', wildcard] = /^([<>=~!]+)(.*?)(\.\*)?$/.exec(clause) ?? [];
    const [ours, theirs] = [sortKey(version), sortKey(named)];
    if (ours === null || theirs === null) return false;
    const differences = ours.map((part, at) => part - (theirs[at] ?? 0));
    const orderOf = (count?: number): number => differences.slice(0, count).find((one) => one !== 0) ?? 0;
    const length = /\d+(\.\d+)*/.exec(named)?.[0].split('.').length ?? 0;
    const order = orderOf(wildcard === undefined ? undefined : length);
    if (operator === '~=') return order < 0 || orderOf(length - 1) !== 0;
    if (operator === '!=') return order === 0 && !named.includes('+');
    return !operator.includes(order === 0 ? '=' : order < 0 ? '<' : '>');
  });
