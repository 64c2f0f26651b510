/** Advice before a run on the files that a program may read, but that the task will not have. */
import { basename, dirname, join } from 'node:path';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { checkpointPathOf, outputPathOf } from '@synkti/core/tasks/queue/files/task-folders';
import { hasPrivateName } from '@synkti/core/text/credentials';
import { several } from '@synkti/core/text/format';
import { missingInputFinder } from '../../tasks/upload/ignored-inputs.ts';
import { groupFinder, LIKELY_INPUT } from '../../tasks/upload/input-advice.ts';
import { shownPath } from '../../tasks/upload/scan.ts';
import { withoutData } from '../../tasks/upload/workdir-files.ts';
import { followImports } from '../dependencies/imports.ts';
import { outerFolders, outerRoot } from '../surroundings.ts';
import { isWaived } from '../waivers.ts';
import { installedModuleTest, moduleIn } from './modules.ts';
import type { PreflightCheck } from './rule.ts';

/** Names the files that are not sent because they can hold credentials. */
export const checkUnsentCredentials: PreflightCheck = ({ project: { scan, directory }, wanted, code, draft }) => {
  const ignored = scan.withReason('git-rule').map(shownPath).filter(hasPrivateName);
  const paths = [...scan.withReason('credentials').map(shownPath), ...ignored].filter(
    // Local data has its own check.
    (path) => !draft.inputs.dataPlaces.some((place) => isAtOrBelow(path, place)) && !isWaived(wanted.without, path),
  );
  if (paths.length === 0) return null;
  // Libraries look for such a file in the program's folder and above it.
  const mayBeRead = (path: string): boolean =>
    [directory, wanted.script ?? '.'].some((one) => dirname(path) === '.' || isAtOrBelow(one, dirname(path))) ||
    code.some(({ path: file, text }) => !basename(file).startsWith('.') && text.includes(basename(path)));
  return {
    text: `these files are not sent, because they can hold credentials: ${several(paths, 20)}.`,
    fix: `To pass a credential, use --secret NAME. To send a file, add a line such as !/${paths[0]} to .synktiignore.`,
    isRepeated: paths.some(mayBeRead),
  };
};

/** Names the ignored files that any word of the code mentions. missed-files.ts has the certain cases. */
export const checkIgnoredInputs: PreflightCheck = (planned) => {
  const { project, task, command, files, wanted } = planned;
  const { dataPlaces } = planned.draft.inputs;
  const written = [outputPathOf(task) ?? [], checkpointPathOf(task) ?? []].flat();
  const texts = [command.join(' '), task.workdir?.setup ?? '', ...Object.values(task.environment)];
  const found = missingInputFinder(withoutData(project.scan, dataPlaces), files)(texts, written, dataPlaces);
  const paths = [...new Set(found.map(groupFinder(project.scan)))]
    .map((path) => `${project.fromDirectory(path)}${path.endsWith('/') ? '/' : ''}`)
    .filter((path) => !isWaived(wanted.without, path));
  if (paths.length === 0) return null;
  return {
    text: `your code mentions ${several(paths)}, which the task does not get.`,
    fix: `If the program reads such a path, pass it ${wanted.isFlags ? 'to --data' : 'as data'}.`,
    isRepeated: paths.some((path) => LIKELY_INPUT.test(path)),
  };
};

const PARENT_REFERENCE = /(^|["'\s=/])\.\.(\/|["'])|\bpardir\b|\.parents\[[1-9]|\.parent\.parent\b/;

/**
 * Warns if the sent folder is a part of a repository, and the program has a path that leads up, or imports a module
 * from there.
 */
export const checkFilesAbove: PreflightCheck = (planned) => {
  const { project, command, files, code, wanted } = planned;
  const top = wanted.project === undefined ? outerRoot(project) : undefined;
  if (top === undefined) return null;
  const folders = outerFolders(project).flatMap((folder) => [folder, join(folder, 'src')]);
  const { unsent } = followImports(
    project,
    files.map(({ path }) => path),
  );
  const above = unsent.filter((name) => folders.some((folder) => moduleIn(folder, name) !== undefined));
  const looksAbove =
    [command.join(' '), ...code.map(({ text }) => text)].some((text) => PARENT_REFERENCE.test(text)) ||
    (above.length > 0 && !above.every(installedModuleTest(planned)));
  if (!looksAbove) return null;
  return {
    text: 'only this folder of your project is sent, but the program seems to use files above it.',
    remedy: 'send-files-above',
    changes: { project: top },
    isRepeated: true,
  };
};

/**
 * Warns about files that contain the project's absolute path. Programs such as MLflow store the absolute path of their
 * folder at their first run.
 */
export const checkStoredPaths: PreflightCheck = ({ project, files, command }) => {
  const own = Buffer.from(project.root)
    .toString('latin1')
    .replace(/[^\w/]/g, '\\$&');
  const named = new RegExp(`(?<![\\w.-])${own}(?![\\w.-])`);
  const texts = [
    { path: 'the command', text: command.join(' ') },
    ...project.code(files, /\.(md|rst|html|log|out|pyc|so|o|ipynb)$/i),
  ];
  const paths = texts.flatMap(({ path, text }) => (named.test(text) ? path : []));
  if (paths.length === 0) return null;
  return {
    text: `the absolute path ${project.root} appears in ${several(paths, 3)}. That folder does not exist on a node in AWS, and files that a local task writes there are not collected as results.`,
    fix: 'Use a relative path. If an earlier run wrote these files, add them to .synktiignore.',
    isRepeated: true,
  };
};
