/** Advice on Git: a repository that the task lacks, and files that Git has not fetched. */
import { existsSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Suggestion } from '@synkti/client/terminal';
import { several } from '@synkti/core/text/format';
import { outerFolders } from '../surroundings.ts';
import type { FailureRule, PreflightCheck, RunFacts } from './rule.ts';

const USES_GIT =
  /\bgit\W{1,4}(rev-parse|rev-list|describe|log)\b|^dvc |^\s*(import|from) (git|pygit2|mlflow|sacred|dvc|dvclive)\b/m;
/**
 * Matches the errors about a missing repository: those of Git, GitPython, DVC, setuptools-scm, and libraries that find
 * the root of a project by its `.git`.
 */
const NO_REPOSITORY =
  /not a git repository|InvalidGitRepositoryError|not tracked by any supported SCM|Command '\W*git\b|Project root (directory )?not found|SETUPTOOLS_SCM_PRETEND_VERSION/i;

/**
 * Suggests the options that send the Git repository to the task. Returns null if `--git` is already set, or if the
 * project is in no repository.
 */
function suggestRepository({ project, wanted }: RunFacts): Suggestion | null {
  const top = [project.root, ...outerFolders(project)].find((folder) => existsSync(join(folder, '.git')));
  if (top === undefined || wanted.git) return null;
  return { remedy: 'send-repository', changes: { git: true, ...(top !== project.root && { project: top }) } };
}

/** Warns if the program seems to use Git, but the task gets no repository. */
export const checkUnsentRepository: PreflightCheck = (planned) => {
  const suggestion = suggestRepository(planned);
  if (suggestion === null || !planned.sources.some(({ text }) => USES_GIT.test(text))) return null;
  return {
    text: 'the task has no Git repository, but the program may read or record its commit.',
    ...suggestion,
    isRepeated: true,
  };
};

/** Proposes `--git` if the log has an error about a missing repository, and the project is in one. */
export const explainMissingRepository: FailureRule = (failure) => {
  const suggestion = NO_REPOSITORY.test(failure.tail) ? suggestRepository(failure) : null;
  return suggestion && { text: 'The task has no Git repository.', ...suggestion };
};

/** Warns about submodules that were never initialized, if the command or its code mentions them. */
export const checkEmptySubmodules: PreflightCheck = ({ project, sources }) => {
  const paths = project.emptySubmodules().filter((path) => sources.some(({ text }) => text.includes(basename(path))));
  if (paths.length === 0) return null;
  return {
    text: `these submodules are empty: ${several(paths)}.`,
    fix: 'To fetch them:',
    remedy: 'fetch-submodules',
    commands: [['git', 'submodule', 'update', '--init']],
    isRepeated: true,
  };
};

/**
 * True if a file is a pointer of Git LFS. The specification fixes its first line, and with its digest and its size, it
 * has about 130 bytes.
 */
const isLfsPointer = ({ source, bytes }: { readonly source: string; readonly bytes: number }): boolean =>
  bytes >= 120 && bytes <= 150 && readFileSync(source, 'latin1').startsWith('version https://git-lfs.github.com/spec/');

/** Warns about sent files and local data that are only pointers of Git LFS. */
export const checkLfsPointers: PreflightCheck = ({ project, localData }) => {
  const paths = [...project.scan.files, ...localData.flatMap(({ files }) => files)].filter(isLfsPointer);
  if (paths.length === 0) return null;
  return {
    text: `these files are only pointers of Git LFS, without their contents: ${several([...new Set(paths.map(({ path }) => path))])}.`,
    fix: 'To fetch them:',
    remedy: 'fetch-large-files',
    commands: [['git', 'lfs', 'pull']],
    isRepeated: true,
  };
};
