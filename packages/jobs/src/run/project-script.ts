/** Writes project.sh, which node-scripts/run/start.sh reads just before it starts the program. */
import { VARIABLE } from '@synkti/core/spec/secrets';
import { placeholderIn } from '@synkti/core/tasks/queue/arrays/placeholders';
import { shellWord } from '@synkti/core/text/split-command';
import { localeLines } from './locale.ts';
import type { PackagePlan } from './packages.ts';
import type { Project } from './project.ts';

interface ProgramStart {
  readonly command: readonly string[];
  readonly createdFolders: readonly string[];
  /** The variables of a sweep. */
  readonly swept: readonly string[];
  /** The other variables that the task or its cluster sets. */
  readonly given: readonly string[];
  readonly git: boolean;
}

/**
 * Returns the text of project.sh, which sets the program's variables, creates its folders, and enters its directory.
 */
export function projectScript(
  project: Project,
  { roots, variables = {}, redirectsUv }: PackagePlan,
  start: ProgramStart,
): string {
  const { directory } = project;
  const folders = start.createdFolders;
  const lines = [
    ...localeLines([...start.given, ...start.swept, ...Object.keys(variables)]),
    ...[...new Set(roots)].map((path) => `PYTHONPATH=$PYTHONPATH:$PWD${path === '.' ? '' : shellWord(`/${path}`)}`),
    ...Object.entries(variables)
      .filter(([name]) => VARIABLE.test(name))
      .map(([name, value]) => `[ -n "\${${name}+set}" ] || export ${name}=${shellWord(String(value))}`),
    ...(folders.length === 0 ? [] : [`mkdir -p -- ${folders.map(shellWord).join(' ')} 2>/dev/null`]),
    ...(redirectsUv ? [`export UV_PROJECT_ENVIRONMENT="\${UV_PROJECT_ENVIRONMENT:-$VIRTUAL_ENV}"`] : []),
    // The index has no times yet, so `git diff-index` would report each file as changed.
    ...(start.git ? ['git update-index -q --refresh >/dev/null 2>&1'] : []),
    ...(directory === '.'
      ? []
      : [`mkdir -p ${shellWord(`./${directory}`)} && cd ${shellWord(`./${directory}`)} || exit`]),
    ...placeholderLines(start),
  ];
  return `${lines.join('\n')}\n`;
}

/**
 * Returns the lines that replace arguments such as `{LR}` with the values of a sweep, if there are any. The shell never
 * parses a value, because it only expands a quoted variable.
 */
function placeholderLines({ command, swept }: ProgramStart): string[] {
  if (!command.some((word) => placeholderIn(word, swept))) return [];
  const words = command.map((word, at) => {
    const found = placeholderIn(word, swept);
    return found === null ? `"\${${at + 1}}"` : `'${found.key}'"$${found.name}"`;
  });
  // The node can have added arguments for a resume, which must stay at the end.
  return [
    ...words.map((word, at) => `synkti_word${at}=${word}`),
    `shift ${command.length}`,
    `set -- ${words.map((_, at) => `"$synkti_word${at}"`).join(' ')} "$@"`,
  ];
}
