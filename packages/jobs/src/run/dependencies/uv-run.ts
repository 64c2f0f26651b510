/**
 * Decides whether `uv run` in a task uses the task's environment. Otherwise, uv installs all packages again into `.venv`.
 * That is right only for a program that expects this folder, or that would remove the task's packages with `uv sync`. Such
 * programs work only as long as Synkti guesses this from their text, so the guess stays, and the plan shows it.
 */
import { posix } from 'node:path';
import type { Advice } from '@synkti/client/terminal';
import type { Project } from '../project.ts';

/**
 * Matches the files of images and CI systems, and hidden files. They describe other machines, so a task does not run
 * them.
 */
const CI_OR_IMAGE_FILE =
  /^\.|(docker|container|jenkins)file|(^|[/-])(compose|pipelines|buildspec|cloudbuild)[^/]*\.ya?ml$/i;

export interface UvRunPlan {
  readonly usesTaskEnvironment: boolean;
  /** Says why `uv run` gets an environment of its own. */
  readonly advice?: Advice;
}

/** Returns the files that a command may run: those that it names, those that they name, and so on. It errs towards more. */
function reachedFiles(command: string, files: ReadonlyMap<string, string>): string[] {
  const wordsOf = (text: string): string[] => text.toLowerCase().match(/\w+/g) ?? [];
  const words = new Set(wordsOf(command.replace('snakemake', 'snake')));
  // A text can name a file without its extension, name its folder, or name its tool, as `make` does.
  const isNamed = (path: string): boolean =>
    path.split('/').some((part) => wordsOf(part.replace(/(file|\.\w+)$/i, '')).every((word) => words.has(word)));
  const reached = new Set<string>();
  for (let size = -1; size < reached.size;) {
    size = reached.size;
    for (const [path, text] of files) {
      if (reached.has(path) || !isNamed(path)) continue;
      reached.add(path);
      for (const word of wordsOf(text)) words.add(word);
    }
  }
  // A command such as `pytest` finds its files itself.
  return [...(reached.size === 0 ? files.keys() : reached)];
}

/** Decides whether `uv run` is redirected to the task's environment, from the command and the files that it may run. */
export function planUvRun(project: Project, command: readonly string[]): UvRunPlan {
  if (!['pyproject.toml', project.fromRoot('pyproject.toml')].some((path) => project.has(path)))
    return { usesTaskEnvironment: false };
  const line = command.join(' ');
  const mayRun = (path: string): boolean =>
    !CI_OR_IMAGE_FILE.test(path) || (!path.startsWith('.') && line.includes(posix.basename(path)));
  const files = new Map(project.search((path, text) => (mayRun(path) ? [[path, text] as const] : [])));
  if (![line, ...files.values()].some((text) => /\buv run\b/.test(text))) return { usesTaskEnvironment: false };
  const pattern = line.startsWith('uv run') ? /\.venv\/(bin|lib)/ : /\.venv\/(bin|lib)|\buv (sync|venv)\b/;
  const texts = new Map([
    ['the command', line],
    ...reachedFiles(line, files).map((path) => [path, files.get(path) ?? ''] as const),
  ]);
  const [name, text = ''] = [...texts].find(([, one]) => pattern.test(one)) ?? [];
  if (name === undefined) return { usesTaskEnvironment: true };
  const note = `${name} mentions ${pattern.exec(text)?.[0]}, so "uv run" installs the project's packages again into .venv, without those of --with and --active.`;
  return {
    usesTaskEnvironment: false,
    ...([...texts.values()].some((one) => /\buv run\b/.test(one)) && { advice: { text: note } }),
  };
}
