/** Reads a program's files as far as a search for its inputs needs: without comments, and with its strings told apart. */
import { basename } from 'node:path';
import { readTextOrEmpty } from '../dependencies/environment.ts';
import type { CodeFile, Project } from '../project.ts';
import { listAt, textsAt, valueAt } from '../tables.ts';

/** In these files, a path needs no quotes. A script without an ending counts too, unless it names Python or Node.js. */
const UNQUOTED = /(\.(sh|bash|zsh|mk|ya?ml|ini|cfg|conf|env|in|mdp)|(^|\/)(?!Snakefile)\.?\w*)$/i;
const SLASH_COMMENTS = /\.([cm]?[jt]sx?|rs|go|c|cc|cpp|h|java|scala|nf)$/i;
const STRING = /"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|`[^`\n]*`/.source;
const HASH_TOKEN = new RegExp(`("""|''')[^]*?\\1|${STRING}|(?<![^\\s])#.*`, 'g');
const SLASH_TOKEN = new RegExp(`${STRING}|//.*|/\\*[^]*?\\*/`, 'g');

export const CONFIGURATION = /\.(ya?ml|json|toml|ini|cfg|conf|gin)$/;

export interface Source extends CodeFile {
  /** False for the command, shell scripts, and most configurations. */
  readonly hasQuotes: boolean;
}

export const stringsIn = (text: string) => [...text.matchAll(new RegExp(STRING, 'g'))];

export const isPython = ({ path, text, hasQuotes }: Source): boolean =>
  /\.(py|ipynb)$/.test(path) || (hasQuotes && /^(#!.*)?python/.test(text));

/** Returns the text of a source file, or the code cells of a notebook. */
export function readCode({ root }: Project, path: string): string {
  const text = readTextOrEmpty(root, path).replace(/^\ufeff/, '');
  if (!path.endsWith('.ipynb')) return text;
  try {
    const cells = listAt(JSON.parse(text), 'cells').filter((cell) => valueAt(cell, 'cell_type') === 'code');
    return cells.map((cell) => textsAt(cell, 'source').join('')).join('\n');
  } catch {
    // Its execution reports a damaged notebook.
    return '';
  }
}

/** Returns the text without comments and docstrings. Of a notebook, only the code remains. */
export function sourceOf(project: Project, { path, text }: CodeFile): Source {
  const code = /\.(py|ipynb)$/.test(path) ? readCode(project, path) : Buffer.from(text, 'latin1').toString();
  const hasSlashes = SLASH_COMMENTS.test(path);
  const kept = code.replace(hasSlashes ? SLASH_TOKEN : HASH_TOKEN, (token: string, ...rest) => {
    const isLong = !hasSlashes && rest[0] !== undefined;
    const isDocstring =
      isLong && path.endsWith('.py') && /(^|\n)[ \t]*r?$/.test(code.slice(Math.max(0, rest[1] - 80), rest[1]));
    return isDocstring || /^[#/]/.test(token) ? '' : token;
  });
  return { path, text: kept, hasQuotes: !UNQUOTED.test(basename(path)) || /^#!.*(python|node|Rscript)/.test(code) };
}
