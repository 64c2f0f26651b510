/** Reads the rules of `.gitignore` and `.synktiignore`, and applies them to a path. */
import { existsSync, readFileSync } from 'node:fs';
import { basename, dirname, join, relative, sep } from 'node:path';
import { decodeText, UNLESS_COMMENT } from '@synkti/user-files';
import ignore, { type Ignore } from 'ignore';
import {
  IGNORE_FILE,
  type IgnoreFile,
  isDownload,
  parseIgnoreFile,
  rulesWhenNamed,
} from '../download/download-rules.ts';

export interface IgnoreRules {
  readonly base: string;
  readonly outputs: IgnoreFile['outputs'];
  /** The rules of both files, those of `.synktiignore` alone, and both sets without ignoring case. */
  readonly all: Ignore;
  readonly own: Ignore;
  readonly allExact: Ignore;
  readonly ownExact: Ignore;
}

/** The folder into which `synkti run` downloads. A submission sends it only if the user names it. */
export const RESULTS_FOLDER = 'synkti-results';
/** The `.gitignore` that `synkti run` writes there. */
export const RESULTS_RULES = '*\n';

/**
 * Returns whether the rules ignore or include a path, or null if no rule matches. The rules of the nearest folder take
 * precedence, as in Git.
 */
export function verdictOn(
  path: string,
  isFolder: boolean,
  rules: readonly IgnoreRules[],
  which: Exclude<keyof IgnoreRules, 'base' | 'outputs'>,
): 'ignored' | 'included' | null {
  for (const one of rules) {
    const inside = relative(one.base, path).split(sep).join('/');
    // macOS and its editors can spell an accented letter in two ways.
    const tested = (isFolder ? `${inside}/` : inside).normalize();
    if (one.outputs?.has(inside) === false && !one.own.test(tested).unignored) return 'ignored';
    const { ignored, unignored } = one[which].test(tested);
    if (ignored || unignored) return ignored ? 'ignored' : 'included';
  }
  return null;
}

/** Reads the rules of one folder: its `.synktiignore`, and with `readsGit` also its `.gitignore`. */
export function rulesOf(folder: string, readsGit = true): readonly IgnoreRules[] {
  const git = readsGit ? readRulesText(join(folder, '.gitignore')) : '';
  return compileRules(folder, git, parseIgnoreFile(readRulesText(join(folder, IGNORE_FILE))));
}

/**
 * Reads the rules of a folder that the user has named, or of one above it. The rules that hide a download do not apply
 * there.
 * @param download a download below this folder. Git may ignore it as a whole, but rules for single files still apply
 */
export function rulesOfNamed(
  folder: string,
  readsGit: boolean,
  lifted?: string,
  download?: string,
): readonly IgnoreRules[] {
  const text = readsGit ? readRulesText(join(folder, '.gitignore')) : '';
  const git = basename(folder) === RESULTS_FOLDER && text === RESULTS_RULES ? [] : [text];
  for (let at = download ?? folder; at !== folder; at = dirname(at)) {
    git.push(`!/${relative(folder, at).replace(/[\\[\]*? ]/g, '\\$&')}/`);
  }
  return compileRules(
    folder,
    git.join('\n'),
    rulesWhenNamed(readRulesText(join(folder, IGNORE_FILE)), folder === lifted),
  );
}

function compileRules(folder: string, git: string, { rules, outputs }: IgnoreFile): readonly IgnoreRules[] {
  const own = rules.normalize();
  if (git + own === '' && outputs === null) return [];
  // Later rules take precedence, so `.synktiignore` can include a file that `.gitignore` excludes.
  const [all, exact] = [`${git.normalize()}\n${own}`, { ignoreCase: false }];
  return [
    {
      base: folder,
      outputs,
      all: ignore().add(all),
      own: ignore().add(own),
      allExact: ignore(exact).add(all),
      ownExact: ignore(exact).add(own),
    },
  ];
}

/**
 * Returns the text of a file of rules, which is empty if the file does not exist.
 * @throws Error if the rules are unreadable, because the files that they exclude can be secret
 */
function readRulesText(path: string): string {
  if (!existsSync(path)) return '';
  const text = decodeText(readFileSync(path), UNLESS_COMMENT);
  if (!text.ok) throw new Error(`${path}: ${text.error}`);
  return text.value;
}

/**
 * Returns the rules of a named folder and of those above, up to the root of the Git repository. Outside a repository,
 * only the folder's own rules count.
 */
export function rulesAround(folder: string, lifted?: string): readonly IgnoreRules[] {
  const own = rulesOfNamed(folder, true, lifted);
  const found = [...own];
  let download: string | undefined;
  for (let at = folder; !existsSync(join(at, '.git'));) {
    const parent = dirname(at);
    if (parent === at) return own;
    const isResult = [at, parent].some((one) => basename(one) === RESULTS_FOLDER);
    if (isResult || at === lifted || isDownload(at)) download ??= at;
    found.push(...rulesOfNamed(parent, true, lifted, download));
    at = parent;
  }
  return found;
}
