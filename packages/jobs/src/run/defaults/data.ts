/**
 * Checks the local data that a project's settings name. `--data` follows links and obeys lines with `!`,
 * which is right only for a path that the user has typed. What `.gitignore` excludes is allowed, because most data is.
 */
import { existsSync, realpathSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import { messageOf } from '@synkti/core/text/error-message';
import { several, show } from '@synkti/core/text/format';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import { type DataFiles, selectData } from '../../tasks/data/data-files.ts';
import { Project } from '../project.ts';
import { isInside, type SettingsFile } from './file.ts';

/**
 * Matches the files that systems and tools leave in any folder. Most people's own rules ignore them, but they are not
 * private.
 */
const JUNK_FILE = /(^|\/)(\.DS_Store|Thumbs\.db)$|\.pyc$/;

/**
 * Checks that the data exists, lies inside the project, and has no private files.
 * @param path relative to the current folder
 * @throws UserError
 */
export function checkData({ name, folder }: Pick<SettingsFile, 'name' | 'folder'>, path: string): void {
  const subject = `The data ${show(path)} in ${name}`;
  const refusal = (reason: string): UserError =>
    new UserError(
      `${subject} ${reason}.\nA project's settings cannot send that. If you want to send it, add --data ${shellWord(path)}`,
    );
  if (!existsSync(path))
    throw new UserError(`${subject} does not exist. Create it, or specify other data with --data.`);
  const real = realpathSync(path);
  if (real === folder) throw refusal('is the whole project, including its ignored files');
  if (!isInside(resolve(path), folder) || !isInside(real, folder)) throw refusal('is outside the project');
  let data: DataFiles;
  try {
    data = selectData(path);
  } catch (error) {
    throw new UserError(`${subject} cannot be sent: ${messageOf(error)}.`, { cause: error });
  }
  const outside = data.followed.filter((link) => !isInside(realpathSync(resolve(real, link)), folder));
  if (outside.length > 0) throw refusal(`has links that lead out of the project: ${several(outside)}`);
  const personal = new Set(
    new Project(folder).scan.withReason('personal').flatMap((one) => (JUNK_FILE.test(one.path) ? [] : one.path)),
  );
  const privateFiles = data.files.filter((file) => personal.has(relative(folder, file.source)));
  const names = [...new Set([...data.sensitive, ...privateFiles.map((file) => file.path)])];
  if (names.length > 0) throw refusal(`has files that may be private: ${several(names)}`);
}
