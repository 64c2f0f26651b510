/** Adds an app to the package.json and the .gitignore of a project, and keeps all that they have. Pure. */
import { isObject } from '@synkti/core/text/json';
import { parseJson } from '@synkti/core/text/json-syntax';
import { UserError } from '@synkti/core/text/user-error';

type Members = Readonly<Record<string, unknown>>;

const DEPENDENCY_FIELDS = ['dependencies', 'devDependencies', 'optionalDependencies', 'peerDependencies'];
/** The names of the scripts get the second prefix if the project uses one of them for something else. */
const PREFIXES = ['', 'synkti:'];

/** @param text null if the project has no package.json. @throws UserError */
export function parseManifest(text: string | null): Members {
  const manifest = text === null ? { private: true } : parseJson(text, 'package.json');
  if (!isObject(manifest)) throw new UserError('package.json must contain an object, such as {}.');
  for (const field of ['scripts', ...DEPENDENCY_FIELDS]) {
    if (!isObject(manifest[field] ?? {})) throw new UserError(`"${field}" in package.json must be an object.`);
  }
  return manifest;
}

export const membersIn = (manifest: Members, field: string): Members => (manifest[field] ?? {}) as Members;

export const dependsOn = (manifest: Members, name: string): boolean =>
  DEPENDENCY_FIELDS.some((field) => name in membersIn(manifest, field));

/** True if a range such as `2.100.0`, `~2.100.0`, or `^1.0.0` ends below the start of another. Other forms count as recent. */
function endsBelow(range: unknown, other: string): boolean {
  const [, sign, ...parts] = /^([~^=]?)(\d+)\.(\d+)\.(\d+)$/.exec(String(range)) ?? [];
  const fixed = parts.slice(0, sign === '^' ? 1 : sign === '~' ? 2 : 3);
  const least = other.match(/\d+/g) ?? [];
  const differences = fixed.map((part, index) => Number(part) - Number(least[index]));
  return (differences.find((difference) => difference !== 0) ?? 0) < 0;
}

/** The project keeps its versions, and npm would refuse to install Synkti beside one that is too old. @throws UserError */
export function requireRecent(manifest: Members, peers: Readonly<Record<string, string>>): void {
  const lines = Object.entries(peers).flatMap(([name, needed]) =>
    DEPENDENCY_FIELDS.map((field) => membersIn(manifest, field)[name])
      .filter((range) => endsBelow(range, needed))
      .map((range) => `  ${name}: ${range}, but Synkti needs ${needed}`),
  );
  if (lines.length === 0) return;
  const problem = 'Nothing was written, because package.json has versions that are too old:';
  throw new UserError([problem, ...lines, 'Raise them, and run this command again.'].join('\n'));
}

/** Returns the prefix with which the names of all scripts are free, or already have these commands. @throws UserError */
export function scriptPrefix(manifest: Members, scripts: Readonly<Record<string, string>>): string {
  const existing = membersIn(manifest, 'scripts');
  // npm would also run the project's own `predeploy` and `postdeploy` with a new `deploy`.
  const isTaken = (name: string, command: string): boolean =>
    name in existing ? existing[name] !== command : `pre${name}` in existing || `post${name}` in existing;
  const takenWith = (prefix: string): string[] =>
    Object.entries(scripts).flatMap(([name, command]) => (isTaken(prefix + name, command) ? [prefix + name] : []));
  const prefix = PREFIXES.find((one) => takenWith(one).length === 0);
  if (prefix !== undefined) return prefix;
  const names = PREFIXES.map((one) => `"${takenWith(one)[0]}"`).join(' and ');
  throw new UserError(
    `package.json already has the scripts ${names}.\nRename one of them, and run this command again.`,
  );
}

/** Adds the scripts and packages that the manifest lacks. */
export function withAdditions(manifest: Members, scripts: Members, packages: Members): Members {
  const missing = Object.entries(packages).filter(([name]) => !dependsOn(manifest, name));
  const all = [...Object.entries(membersIn(manifest, 'devDependencies')), ...missing];
  const devDependencies = Object.fromEntries(all.sort(([a], [b]) => a.localeCompare(b, 'en')));
  return {
    ...manifest,
    scripts: { ...membersIn(manifest, 'scripts'), ...scripts },
    ...(missing.length === 0 ? {} : { devDependencies }),
  };
}

const lineEndOf = (text: string): string => (text.includes('\r\n') ? '\r\n' : '\n');

/** Formats a manifest with the indentation and the line ends of the former text. */
export function manifestText(manifest: Members, former: string): string {
  const indent = /^[ \t]+(?=")/m.exec(former)?.[0] ?? '  ';
  return `${JSON.stringify(manifest, null, indent)}\n`.replaceAll('\n', lineEndOf(former));
}

/** Returns the text to append to a .gitignore, so that it has the folders that npm and the CDK fill. */
export function missingIgnores(former: string): string {
  const ignored = former.split('\n').map((line) => line.trim().replace(/^(\*\*)?\/|\/$/g, ''));
  const lines = ['node_modules', 'cdk.out'].filter((name) => !ignored.includes(name)).map((name) => `${name}/`);
  if (lines.length === 0) return '';
  return [...(/[^\n]$/.test(former) ? [''] : []), ...lines, ''].join(lineEndOf(former));
}
