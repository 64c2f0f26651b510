/** The stage of a plan that writes the files which `run` adds to the user's: see core/tasks/queue/files/run-layout.ts. */
import type { ZipEntry } from '@synkti/aws/zip';
import { CHOICES, OWN_FOLDER, STDIN } from '@synkti/core/tasks/queue/files/run-layout';
import { CALL_OUTCOMES } from '@synkti/core/tasks/queue/files/task-folders';
import { EMBEDDED_NAMES, embeddedFile } from '@synkti/embedded';
import { digestOf } from '../../tasks/data/local-data.ts';
import type { LeftOut } from '../diagnosis/rule.ts';
import { projectScript } from '../project-script.ts';
import { tableAt } from '../tables.ts';
import type { Draft, FileContents } from './draft.ts';

/**
 * Returns the entries that `run` adds to the archive: its scripts, the files of the setup, its Python modules, and
 * `.git`.
 */
export function addedFiles(draft: Draft, leftOut: readonly LeftOut[]): ZipEntry[] {
  const { request, inputs, program, packages, repository, createdFolders } = draft;
  const swept = Object.keys(tableAt(inputs.given, 'each'));
  const given = [
    ...Object.keys({ ...tableAt(inputs.given, 'env'), ...tableAt(inputs.given, 'secrets') }),
    ...draft.provided,
  ];
  const start = { command: program.command, createdFolders, swept, given, git: inputs.options.git };
  // An Executor fails a single call, and not the task.
  const mode =
    inputs.given.output === CALL_OUTCOMES ? ['calls:', ...inputs.options.without.map((name) => `waived:${name}`)] : [];
  const files: FileContents = {
    ...inFolder(OWN_FOLDER, {
      ...packages.files,
      ...draft.results.files,
      ...inFolder('lib', { ...libraryFiles(), ...program.files, ...request.files }),
      'lib/sitecustomize.py': embeddedFile('run-sitecustomize.py'),
      'lib/_synkti_determinism.py': embeddedFile('run-determinism.py'),
      'lib/_synkti_inputs.py': embeddedFile('run-inputs.py'),
      ...(!inputs.isImage && { 'left-out': [...mode, ...leftOut.flatMap(({ names }) => names)].join('\0') }),
      'start.sh': embeddedFile('run-start.sh'),
      'project.sh': projectScript(inputs.project, packages, start),
    }),
    ...choicesFile(draft),
    ...(request.stdin && { [STDIN]: request.stdin.bytes }),
    ...inFolder('.git', repository?.files ?? {}),
  };
  return Object.entries(files).map(([path, body]) => ({ path, bytes: Buffer.from(body) }));
}

const inFolder = (folder: string, files: FileContents): FileContents =>
  Object.fromEntries(Object.entries(files).map(([path, body]) => [`${folder}/${path}`, body]));

/** Returns the files of the module `synkti` that each task can import. */
const libraryFiles = (): FileContents =>
  Object.fromEntries(
    EMBEDDED_NAMES.filter((name) => name.startsWith('synkti-')).map((name) => [
      name.replace('-', '/'),
      embeddedFile(name),
    ]),
  );

const OWN_PROGRAMS = ['install.py', 'pins.py', 'environment.py', 'cached_models.py', 'bootstrap.py'];

/**
 * Returns the file that records the directory, the commit, and the options for packages. A repeated submission ignores
 * our other files, so this one has what makes it other work.
 */
function choicesFile({ inputs: { project, options }, packages, repository }: Draft): FileContents {
  const lists = Object.fromEntries(Object.entries(packages.files).filter(([name]) => !OWN_PROGRAMS.includes(name)));
  const all = {
    directory: project.directory === '.' ? '' : project.directory,
    commit: repository?.commit ?? '',
    active: options.active ? digestOf(JSON.stringify(lists)) : '',
    extra: options.extra.toSorted(),
    group: options.group.toSorted(),
    with: options.with.toSorted(),
  };
  const chosen = Object.entries(all).filter(([, value]) => value.length > 0);
  return chosen.length === 0 ? {} : { [CHOICES]: JSON.stringify(Object.fromEntries(chosen)) };
}
