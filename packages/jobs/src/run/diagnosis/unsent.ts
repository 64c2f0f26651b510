/** Advice before a run on the files that a program may read, but that the task will not have. */
import { join } from 'node:path';
import { hasPrivateName } from '@synkti/core/text/credentials';
import { several } from '@synkti/core/text/format';
import { shownPath } from '../../tasks/upload/scan.ts';
import { followImports } from '../dependencies/imports.ts';
import { isPython, observesPython } from '../inputs/mentions.ts';
import { outerFolders, outerRoot } from '../surroundings.ts';
import { isWaived } from '../waivers.ts';
import { installedModuleTest, moduleIn } from './modules.ts';
import type { PreflightCheck } from './rule.ts';

/** Names the files that are not sent because they can hold credentials, unless the task will observe a use of them. */
export const checkUnsentCredentials: PreflightCheck = ({ project: { scan }, wanted, sources, draft }) => {
  const paths = [
    ...scan.withReason('credentials'),
    ...scan.withReason('git-rule').filter(({ path }) => hasPrivateName(path)),
  ]
    .map(shownPath)
    .filter((path) => ![...draft.inputs.dataPlaces, ...wanted.without].some((one) => isWaived([one], path)));
  const isObserved =
    observesPython(draft) && (sources.some(isPython) || /^python/.test(draft.program.command[0] ?? ''));
  if (paths.length === 0 || isObserved) return null;
  return {
    text: `these files are not sent, because they can hold credentials: ${several(paths, 20)}.`,
    fix: `To pass a credential, use --secret NAME. To send a file, add a line such as !/${paths[0]} to .synktiignore.`,
    isRepeated: true,
  };
};

const PARENT_REFERENCE = /(^|["'\s=/])\.\.(\/|["'])/;

/**
 * Warns if the sent folder is a part of a repository, and the program has a path that leads up, or imports a module
 * from there.
 */
export const checkFilesAbove: PreflightCheck = (planned) => {
  const { project, files, wanted } = planned;
  const top = wanted.project === undefined ? outerRoot(project) : undefined;
  if (top === undefined) return null;
  const folders = outerFolders(project).flatMap((folder) => [folder, join(folder, 'src')]);
  const { unsent } = followImports(
    project,
    files.map(({ path }) => path),
  );
  const above = unsent.filter((name) => folders.some((folder) => moduleIn(folder, name) !== undefined));
  const looksAbove =
    planned.sources.some((one) => one.path !== '' && !isPython(one) && PARENT_REFERENCE.test(one.text)) ||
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
export const checkStoredPaths: PreflightCheck = ({ project, command }) => {
  const own = Buffer.from(project.root)
    .toString('latin1')
    .replace(/[^\w/]/g, '\\$&');
  const named = new RegExp(`(?<![\\w.-])${own}(?![\\w.-])`);
  const texts = [
    { path: 'the command', text: command.join(' ') },
    ...project.code(project.scan.files, /\.(md|rst|html|log|out|pyc|so|o|ipynb)$/i),
  ];
  const paths = texts.flatMap(({ path, text }) => (named.test(text) ? path : []));
  if (paths.length === 0) return null;
  return {
    text: `the absolute path ${project.root} appears in ${several(paths, 3)}. That folder does not exist on a node in AWS, and files that a local task writes there are not collected as results.`,
    fix: 'Use a relative path. If an earlier run wrote these files, add them to .synktiignore.',
    isRepeated: true,
  };
};
