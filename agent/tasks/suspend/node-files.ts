/** Writes the parts of a task's home that no image has, because they belong to the node: see files.ts. */
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { loginVariables } from '../../drivers/privileges.ts';
import { type SandboxConfig, VISIBLE_HOME } from './sandbox.ts';

export const FENCING_TOKEN_FILE = `${VISIBLE_HOME}/node/fencing-token`;

/**
 * Writes what belongs to this node into a task's home: the fencing token, the mount points for data, entries for the
 * task's user in copies of passwd and group, and the links to the cluster's Python.
 *
 * @param processPath the PATH whose first folder has the links to the cluster's Python, if it has selected one
 * @returns that PATH as the task needs it, whose own /tmp hides the state of a rehearsal
 */
export async function writeNodeFiles(
  { home, user, data }: SandboxConfig,
  fencingToken: number,
  processPath: string | undefined,
): Promise<string | undefined> {
  const folder = join(home, 'node');
  await mkdir(folder, { mode: 0o755 });
  for (const index of data.keys()) await mkdir(join(home, 'data', String(index)), { recursive: true });
  await writeFile(join(folder, 'fencing-token'), `${fencingToken}\n`);
  if (user !== null) {
    // The machine has no account for this user, but many programs look up their own name.
    const { USER: name, HOME: work } = loginVariables(user, `${VISIBLE_HOME}/work`);
    const lines = { passwd: `${name}:x:${user}:${user}::${work}:/sbin/nologin`, group: `${name}:x:${user}:` };
    for (const [file, line] of Object.entries(lines)) {
      await writeFile(join(folder, file), `${(await readFile(`/etc/${file}`, 'utf8')).trimEnd()}\n${line}\n`);
    }
  }
  if (processPath === undefined) return undefined;
  const [links = '', ...others] = processPath.split(':');
  await cp(links, join(folder, 'bin'), { recursive: true, verbatimSymlinks: true });
  return [`${VISIBLE_HOME}/node/bin`, ...others].join(':');
}
