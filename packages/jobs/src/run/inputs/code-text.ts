/** Reads a program's files as far as a search for its inputs needs: without comments, and with its strings told apart. */
import { basename } from 'node:path';
import { readCode } from '../dependencies/imports.ts';
import type { CodeFile, Project } from '../project.ts';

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

/** Returns the text without comments and docstrings. Of a notebook, only the code remains. */
export function sourceOf(project: Project, { path, text }: CodeFile): Source {
  const code = path.endsWith('.ipynb') ? readCode(project, path) : Buffer.from(text, 'latin1').toString();
  const hasSlashes = SLASH_COMMENTS.test(path);
  const kept = code.replace(hasSlashes ? SLASH_TOKEN : HASH_TOKEN, (token: string, ...rest) => {
    const isLong = !hasSlashes && rest[0] !== undefined;
    const isDocstring =
      isLong && path.endsWith('.py') && /(^|\n)[ \t]*r?$/.test(code.slice(Math.max(0, rest[1] - 80), rest[1]));
    return isDocstring || /^[#/]/.test(token) ? '' : token;
  });
  return { path, text: kept, hasQuotes: !UNQUOTED.test(basename(path)) || /^#!.*(python|node|Rscript)/.test(code) };
}
