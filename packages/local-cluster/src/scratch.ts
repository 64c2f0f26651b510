/** The folder with the node's disk: running tasks, installed packages, and cached data. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { lstatSync, mkdirSync, mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { LocalFiles } from '@synkti/client/local';
import { messageOf } from '@synkti/core/text/error-message';

/**
 * Returns the folder in which tasks run. It keeps its name, because checkpoints can contain paths. It is outside of the home
 * folder, because programs such as uv and pytest take settings from the folders above them.
 */
export function scratchFolder({ folder }: LocalFiles): string {
  const path = join(tmpdir(), `synkti-local-${createHash('sha256').update(folder).digest('hex').slice(0, 8)}`);
  if (lstatSync(path, { throwIfNoEntry: false }) === undefined) mkdirSync(path, { mode: 0o700 });
  const found = lstatSync(path);
  // Another user can have taken the name.
  return found.isDirectory() && found.uid === process.getuid?.() ? path : mkdtempSync(`${path}-`);
}

/** Also deletes read-only folders, such as cached data, which only root could delete as they are. It logs a failure. */
export async function removeTree(path: string): Promise<void> {
  const remove = (): Promise<void> => rm(path, { recursive: true, force: true });
  await remove()
    .catch(() => promisify(execFile)('chmod', ['-R', 'u+rwX', path]).then(remove, remove))
    .catch((error) => process.stderr.write(`Cannot delete ${path}: ${messageOf(error)}\n`));
}
