/** Reads the format of pip's requirements as far as it refers to the user's files or to our own wheel, or uv would refuse it. */
import { posix } from 'node:path';
import type { Advice } from '@synkti/client/terminal';
import { UserError } from '@synkti/core/text/user-error';
import type { ProjectFolder } from './source.ts';
import { packageName } from './versions.ts';

/**
 * The names of Synkti's wheels, which a node never installs. An index has a stranger's packages under these names, so
 * tasks get our module with their files instead.
 */
export const SYNKTI_PACKAGES: readonly string[] = ['synkti', 'synkti-light'];

/** The names of these wheels as a pattern, in each spelling that an installer accepts. */
const NAME_PATTERN = SYNKTI_PACKAGES.join('|').replaceAll('-', '[-_.]');
/** Matches a requirement, a path, or a URL of one of these wheels. */
const SYNKTI_WHEEL = new RegExp(
  `(^|#egg=|::)(${NAME_PATTERN})(?![\\w./-])|(^|[/\\\\])(${NAME_PATTERN})-\\d[^/]*\\.(whl|tar\\.gz)`,
  'i',
);

/** True if a requirement, a path, or a URL refers to one of Synkti's own wheels. */
export const isSynktiPackage = (requirement: string): boolean => SYNKTI_WHEEL.test(requirement.trim());

export interface Requirements {
  /** The lines of all included files, without our wheel and the project itself. They belong into our own folder. */
  readonly lines: string[];
  /** The files and folders that the lines name, relative to the folder. */
  readonly paths: string[];
  /** The options that uv takes only as arguments. */
  readonly flags: string[];
  /** The files whose lines these are. */
  readonly included: string[];
  readonly advice: Advice[];
  /** The extras of a line such as `-e .[gpu]`. It is null if no line names the project itself. */
  ownExtras: string[] | null;
  namesOurWheel: boolean;
}

const INCLUDE = /^(?:-([rc])|--(r)equirement|--(c)onstraint)[\s=]*(?!\s|\w+:\/\/)(.+)$/;
const PATH =
  /^(?:(?:-e|--editable|-f|--find-links)[\s=]*|[\w.-]+(?:\[.*?\])?\s*@\s*)?(?:file:(?:\/\/)?)?([^\s[;#]+)(?:\[(.*?)\])?/;

/** Matches a requirement that names the folder in which conda built the package, as `pip freeze` writes it. */
const BUILT_BY_CONDA = /@\s*file:\/\/\/\S*(\/work(\/dist\/\S+)?|\/(croot|conda-bld|feedstock_root)\/\S+)$/;

/**
 * Returns the normalized name of the folder's package.
 *
 * @throws UserError It is undefined if the folder is no package, or if its files do not show the name.
 */
export function ownPackageName(folder: ProjectFolder): string | undefined {
  if (folder.own === null) return undefined;
  const name =
    folder.own.name ?? /\bname\s*=\s*["']?([\w.-]+)/i.exec(folder.textOf('setup.cfg') + folder.textOf('setup.py'))?.[1];
  return name && packageName(name);
}

/**
 * Rewrites one line of pip's requirements as lines for uv. An option that uv does not accept in a file is added to
 * `result.flags`, or to `result.advice` if uv has no equivalent.
 */
function translateForUv(folder: ProjectFolder, line: string, result: Requirements): string[] {
  const [first = '', ...rest] = line.split(/\s+(?=--[a-z]|-[ifC]\s)(?<!(?:-C|--config-settings)\s+)/);
  const isRequirement = /^([^-]|-e|--editable)/.test(first);
  const kept = (isRequirement ? rest : [first, ...rest]).flatMap((option) => {
    const [, key = '', value = ''] = /^(--[\w-]+|-\w)[\s=]*["']?(.*?)["']?$/.exec(option) ?? [];
    if (key === '--hash') return option;
    if (isRequirement && /^(-C|--config-settings)$/.test(key)) {
      const isNamed = /^\w[\w.-]*($|[^\w.:/+-])/.test(first);
      result.flags.push(
        isNamed ? `--config-settings-package=${packageName(first)}:${value}` : `--config-setting=${value}`,
      );
    } else if (isRequirement || /^--(prefer-binary|use-feature|only-final)$/.test(key)) {
      result.advice.push({ text: `the option ${key} in a list of requirements has no effect on a node.` });
    } else if (key === '--pre' || (key === '--all-releases' && value === ':all:'))
      result.flags.push('--prerelease=allow');
    else if (key === '--all-releases')
      result.flags.push(...value.split(',').map((name) => `--prerelease-package=${name}=allow`));
    else if (key === '--trusted-host') result.flags.push(`--allow-insecure-host=${value}`);
    else return /^--(no|only)-binary$/.test(key) ? value.split(',').map((name) => `${key} ${name}`) : option;
    return [];
  });
  if (!isRequirement) return kept;
  const [, url] = /^(?:-e|--editable)[\s=]*((?:[\w.-]+(?:\[.*?\])?\s*@\s*)?\w+\+\w+[:@].*)/.exec(first) ?? [];
  if (url === undefined) return [[first.replace(/([<>]=?\s*\d[\d.]*)\.\*/g, '$1'), ...kept].join(' ')];
  const [, egg = '', extras = ''] = /[#&]egg=([\w.-]+)(\[.*?\])?/.exec(url) ?? [];
  // `pip freeze` names an editable checkout by its remote, also that of the project itself.
  if (ownPackageName(folder) === packageName(egg)) return [`-e .${extras}`];
  const plain = url.replace(/#egg=[^&\s]*&/, '#').replace(/[#&]egg=[^&\s]*/, '');
  return [egg === '' ? url : `${egg}${extras} @ ${plain}`];
}

/**
 * Parses the text of a requirements file and the files that it includes, and rewrites their lines for uv.
 * @throws UserError
 */
export function readRequirements(folder: ProjectFolder, text: string, file: string): Requirements {
  const result: Requirements = {
    lines: [],
    paths: [],
    flags: [],
    included: [file],
    advice: [],
    ownExtras: null,
    namesOurWheel: false,
  };
  const absolute = posix.join(folder.project.root, folder.path);
  function addAll(lines: string, from: string): void {
    for (const line of requirementLines(lines)) for (const one of translateForUv(folder, line, result)) add(one, from);
  }
  function add(line: string, from: string): void {
    const [, short, long, , named] = INCLUDE.exec(line) ?? [];
    if (named !== undefined) {
      const path = posix.join(posix.dirname(from), named);
      if ((short ?? long) !== 'r') {
        result.paths.push(path);
        result.lines.push(`-c ../${folder.at(path)}`);
      } else if (!result.included.includes(path)) {
        result.included.push(path);
        addAll(readIncluded(folder, path, from), path);
      }
      return;
    }
    if (isSynktiPackage(line)) {
      result.namesOurWheel = true;
      return;
    }
    const [, target = '', extras = ''] = PATH.exec(line) ?? [];
    const isPath =
      !/^-|:\/\/|\$\{/.test(target) && (line.startsWith('-') || /^\.|\/|\.(whl|tar\.gz|zip)$/.test(target));
    // `pip freeze` names an editable project by its absolute path.
    if (isPath && !/^-(f|-find)/.test(line) && posix.resolve(absolute, target) === absolute) {
      result.ownExtras = [...(result.ownExtras ?? []), ...(extras.match(/[\w.-]+/g) ?? [])];
      return;
    }
    if (BUILT_BY_CONDA.test(line)) {
      throw new UserError(
        `${from} takes ${packageName(line)} from the folder in which conda built it, as "pip freeze" does.\nIn that environment, use --active, or write the versions with: pip list --format=freeze > requirements.txt`,
      );
    }
    if (isPath) result.paths.push(target);
    result.lines.push(line);
  }
  addAll(text, file);
  return { ...result, flags: [...new Set(result.flags)] };
}

function readIncluded(folder: ProjectFolder, path: string, from: string): string {
  try {
    return folder.readList(path);
  } catch (error) {
    throw new UserError(`${from} includes another file: ${(error as Error).message}`, { cause: error });
  }
}

/** Returns the lines of a requirements file without comments and empty lines, and with continued lines joined. */
export const requirementLines = (text: string): string[] =>
  text
    .replace(/(^|[ \t])#.*/gm, '')
    .replaceAll('\\\n', ' ')
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '');
