/** The first stage of a plan: reads the options, and scans the project. */

import { posix } from 'node:path';
import { isLocalPath } from '@synkti/core/tasks/queue/data/data-urls';
import { withImpliedFolder } from '@synkti/core/tasks/queue/input/task-input';
import { isObject } from '@synkti/core/text/json';
import { UserError } from '@synkti/core/text/user-error';
import { pathIn } from '../../tasks/data/local-data.ts';
import { type RunOptions, readRunOptions } from '../../tasks/submit/run-options.ts';
import { directoryIn, Project } from '../project.ts';
import { type Table, textsAt } from '../tables.ts';

export interface Inputs {
  readonly options: RunOptions;
  /** The fields of the task that the user has given. Their folders start at the project's root. */
  readonly given: Table;
  /** The folder that is sent, as the user named it. */
  readonly workdir: string;
  readonly project: Project;
  readonly isImage: boolean;
  /** The entries of `data` as the user wrote them. */
  readonly data: readonly string[];
  /** The paths in the project at which the task gets local data. */
  readonly dataPlaces: readonly string[];
  /** The checkpoint folder, if the user has named one. */
  readonly checkpoint: string | undefined;
}

/**
 * Validates the options of a run, and scans its project.
 * @param folder the one in which the program runs
 * @throws UserError
 */
export function readInputs(folder: string, fields: Table | undefined): Inputs {
  const { options, given: written } = readRunOptions(fields);
  refuseInapplicableOptions(options, written);
  const workdir = options.project ?? folder;
  const given = withFoldersFromRoot(
    written.checkpoint === undefined ? written : { ...written, checkpoint: withImpliedFolder(written.checkpoint) },
    directoryIn(workdir, folder),
  );
  const [checkpoint, output] = ['checkpoint', 'output'].map((key) =>
    [...textsAt(given, key), ...textsAt(given, `${key}.folder`)]
      .map((path) => posix.join(path, '.').replace(/\/$/, ''))
      .at(0),
  );
  const data = textsAt(given, 'data');
  const dataPlaces = data.filter(isLocalPath).flatMap((path) => pathIn(workdir, path) ?? []);
  const project = new Project(workdir, checkpoint, folder, { data: dataPlaces, output });
  return { options, given, workdir, project, isImage: given.image != null, data, dataPlaces, checkpoint };
}

/** Checks that `--setup-file` has a setup, and that an image has no options for packages. @throws UserError */
function refuseInapplicableOptions(options: RunOptions, { setup, setupFiles, image }: Table): void {
  if (setupFiles != null && setup == null) throw new UserError('--setup-file requires --setup.');
  const name = options.active ? 'active' : (['extra', 'group', 'with'] as const).find((one) => options[one].length > 0);
  if (image == null || name === undefined) return;
  throw new UserError(
    `--${name} does not apply to an image, in which nothing is installed. Add the packages to the image.`,
  );
}

/**
 * Makes the output and checkpoint folders relative to the project's root. Users name a folder from where they are, as
 * their program does. `.` stays the whole project.
 */
function withFoldersFromRoot(fields: Table, directory: string): Table {
  if (directory === '.') return fields;
  const fromRoot = (value: unknown): unknown => {
    if (isObject(value) && 'folder' in value) {
      const { resumeFrom } = value;
      const isRelative = typeof resumeFrom === 'string' && !resumeFrom.startsWith('/');
      const pattern = isRelative && { resumeFrom: posix.join(directory.replace(/[*?[]/g, '[$&]'), resumeFrom) };
      return { ...value, folder: fromRoot(value.folder), ...pattern };
    }
    return typeof value !== 'string' || /^(\/|\.?\/?$)/.test(value) ? value : posix.join(directory, value);
  };
  return Object.fromEntries(
    Object.entries(fields).map(([key, value]) => [
      key,
      key === 'output' || key === 'checkpoint' ? fromRoot(value) : value,
    ]),
  );
}
