/**
 * Decides whether `uv run` in a task uses the task's environment. Otherwise, uv installs all packages again into `.venv`.
 * That is right only for a program that expects this folder, or that would remove the task's packages with `uv sync`. Such
 * programs work only as long as Synkti guesses this from their text, so the guess stays, and the plan shows it.
 */
import type { Advice } from '@synkti/client/terminal';
import type { Source } from '../inputs/code-text.ts';
import type { Project } from '../project.ts';

export interface UvRunPlan {
  readonly usesTaskEnvironment: boolean;
  /** Says why `uv run` gets an environment of its own. */
  readonly advice?: Advice;
}

/** Decides whether `uv run` is redirected to the task's environment, from the command and the files that it may run. */
export function planUvRun(project: Project, sources: readonly Source[]): UvRunPlan {
  const hasProject = ['pyproject.toml', project.fromRoot('pyproject.toml')].some((path) => project.has(path));
  if (!hasProject || !sources.some(({ text }) => /\buv\W+run\b/.test(text))) return { usesTaskEnvironment: false };
  const pattern = sources[0]?.text.startsWith('uv run') ? /\.venv\/(bin|lib)/ : /\.venv\/(bin|lib)|\buv (sync|venv)\b/;
  const found = sources.find(({ text }) => pattern.test(text));
  if (found === undefined) return { usesTaskEnvironment: true };
  const text = `${found.path || 'the command'} mentions ${pattern.exec(found.text)?.[0]}, so "uv run" installs the project's packages again into .venv, without those of --with and --active.`;
  return { usesTaskEnvironment: false, advice: { text } };
}
