/** Reads the format of pip's requirements as far as it refers to the user's files, or to our own wheel. */
import { posix } from 'node:path';
import { UserError } from '../../../core/text/user-error.js';
import type { Project } from './project.js';

/** An index has a stranger's packages under these names. Tasks get our module with their files instead. */
export const OUR_PACKAGES: readonly string[] = ['synkti', 'synkti-light'];

/** Matches a requirement, a path, or a URL of one of our wheels. */
const NAMES = OUR_PACKAGES.join('|').replaceAll('-', '[-_.]');
const OURS = new RegExp(`(^|#egg=|::)(${NAMES})(?![\\w./-])|(^|[/\\\\])(${NAMES})-\\d[^/]*\\.(whl|tar\\.gz)`, 'i');

export const isOurs = (requirement: string): boolean => OURS.test(requirement.trim());

export interface Requirements {
  /** The lines of all included files, without our wheel and the project itself. They belong into our own folder. */
  readonly lines: string[];
  /** The files and folders that the lines name, relative to the project. */
  readonly paths: string[];
  /** The extras of a line such as `-e .[gpu]`. It is null if no line names the project itself. */
  ownExtras: string[] | null;
  namesOurWheel: boolean;
}

const INCLUDE = /^(?:-([rc])|--(r)equirement|--(c)onstraint)[\s=]*(?!\s|\w+:\/\/)(.+)$/;
const PATH =
  /^(?:(?:-e|--editable|-f|--find-links)[\s=]*|[\w.-]+(?:\[.*?\])?\s*@\s*)?(?:file:(?:\/\/)?)?([^\s[;#]+)(?:\[(.*?)\])?/;

/** @throws UserError */
export function readRequirements(project: Project, text: string, file: string): Requirements {
  const found: Requirements = { lines: [], paths: [], ownExtras: null, namesOurWheel: false };
  const visited = new Set([file]);
  function add(line: string, from: string): void {
    const [, short, long, , named] = INCLUDE.exec(line) ?? [];
    if (named !== undefined) {
      const path = posix.join(posix.dirname(from), named);
      if ((short ?? long) !== 'r') {
        found.paths.push(path);
        found.lines.push(`-c ../${path}`);
      } else if (!visited.has(path)) {
        visited.add(path);
        for (const inner of linesOf(readIncluded(project, path, from))) add(inner, path);
      }
      return;
    }
    if (isOurs(line)) {
      found.namesOurWheel = true;
      return;
    }
    const [, target = '', extras = ''] = PATH.exec(line) ?? [];
    const isPath =
      !/^-|:\/\/|\$\{/.test(target) && (line.startsWith('-') || /^\.|\/|\.(whl|tar\.gz|zip)$/.test(target));
    // `pip freeze` names an editable project by its absolute path.
    if (isPath && !/^-(f|-find)/.test(line) && posix.resolve(project.root, target) === project.root) {
      found.ownExtras = [...(found.ownExtras ?? []), ...(extras.match(/[\w.-]+/g) ?? [])];
      return;
    }
    if (isPath) found.paths.push(target);
    found.lines.push(line);
  }
  for (const line of linesOf(text)) add(line, file);
  return found;
}

function readIncluded(project: Project, path: string, from: string): string {
  try {
    return project.read(path);
  } catch (error) {
    throw new UserError(`${from} includes another file: ${(error as Error).message}`, { cause: error });
  }
}

const linesOf = (text: string): string[] =>
  text
    .replace(/(^|[ \t])#.*/gm, '')
    .replaceAll('\\\n', ' ')
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '');
