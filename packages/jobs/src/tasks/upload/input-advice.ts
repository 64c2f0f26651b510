/** Tells a user how to send what ignored-inputs.ts has found. */
import { existsSync, lstatSync } from 'node:fs';
import { join, posix } from 'node:path';
import { type Advice, firstEntries } from '@synkti/client/terminal';
import { several } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { shellWord } from '@synkti/core/text/split-command';
import { rulesAround, verdictOn } from './ignore-rules.ts';
import type { Scan } from './scan.ts';
import { withFolders } from './snakemake.ts';

interface AdviceContext {
  /** The working folder as the user named it. */
  readonly folder: string;
  readonly isFlags: boolean;
  readonly isRefused: boolean;
}

/** Matches the files that projects keep in an otherwise ignored folder, so that Git has the folder. */
const PLACEHOLDER = /(^|\/)(\.[^/]+|README[^/]*)$/i;
export const LIKELY_INPUT = /data|input|corpus|weights/i;
const SAMPLED_NAMES = 200;

/** Returns a function that finds the topmost folder around an entry that has nothing else to send, or the entry itself. */
export function groupFinder({ files }: Scan): (path: string) => string {
  const filled = withFolders(files.filter(({ path }) => !PLACEHOLDER.test(path))).add('.');
  const groupOf = (path: string): string => {
    const parent = posix.dirname(path);
    return filled.has(parent) ? path : groupOf(`${parent}/`);
  };
  return groupOf;
}

/**
 * Names a likely input among the entries that are not sent, and says how to send it or to silence the note.
 * @param paths the entries. Those of folders end with a slash.
 */
export function missingInputAdvice(scan: Scan, paths: readonly string[], context: AdviceContext): Advice {
  const { root } = scan;
  const groupOf = groupFinder(scan);
  const groups = [...new Set(paths.map(groupOf))];
  const group = groups.find((one) => LIKELY_INPUT.test(one)) ?? groups[0] ?? '';
  const first = paths.find((path) => groupOf(path) === group) ?? group;
  const dataPath = join(context.folder, group.replace(/\/$/, ''));
  const asData = context.isFlags ? `--data ${shellWord(dataPath)}` : `"data": ${JSON.stringify(dataPath)}`;
  // The rules of the nearest folder take precedence, so the line must be beside the nearest .gitignore.
  let base = posix.dirname(first);
  while (base !== '.' && !existsSync(join(root, base, '.gitignore'))) base = posix.dirname(base);
  const file = join(context.folder, base, '.synktiignore');
  const inBase = (base === '.' ? group : group.slice(base.length + 1)).replace(/[[\]*?]|^[#!]/g, '\\$&');
  const rule = first === group ? inBase : `${inBase}**`;
  const isLink = !first.endsWith('/') && lstatSync(join(root, first)).isSymbolicLink();
  const hasMoreRules = first === group && group.endsWith('/') && hasIgnoredNames(root, group);
  const lines = hasMoreRules ? `the lines "!${rule}" and "!${rule}**"` : `the line "!${rule}"`;
  // An old checkpoint would replace the task's own work.
  const caution = context.isRefused
    ? `If the program writes it, as a checkpoint or an output, add "/${rule}" to ${file}, and the task starts without it${rule.endsWith('/') ? `. With "/${rule}*" instead, it gets the empty folder` : ''}`
    : `If the program writes it, do not send it, and specify a checkpoint folder with ${context.isFlags ? '--checkpoint' : '"checkpoint"'}`;
  const fix = isLink
    ? `It links to another place. To send it, add ${asData}, or replace the link with a copy`
    : `Git ignores it. ${caution}. If it is an input, add ${asData}, or add ${lines} to ${file}`;
  const links = scan.withReason('link').map(({ path }) => path);
  const others = groups.filter((one) => one !== group && (isLink || !links.includes(one)));
  const more = others.length === 0 ? '' : ` The same applies to ${several(others)}.`;
  return {
    text: printable(`the task may read ${first}, which ${context.isRefused ? 'would not be' : 'is not'} sent.`),
    fix: printable(`${fix}. If the task does not need it, add "${rule}" to ${isLink ? file : 'that file'}.${more}`),
    isRepeated: true,
  };
}

/** True if a rule such as `*.csv` would still exclude some of the first files of a folder that is included again. */
function hasIgnoredNames(root: string, folder: string): boolean {
  const rules = rulesAround(root);
  const folders = [join(root, folder)];
  let count = 0;
  for (const path of folders) {
    for (const { name, isFolder } of firstEntries(path, SAMPLED_NAMES / 10)) {
      if (++count > SAMPLED_NAMES) return false;
      if (isFolder) folders.push(join(path, name));
      else if (!name.startsWith('.') && verdictOn(join(root, name), false, rules, 'all') === 'ignored') return true;
    }
  }
  return false;
}
