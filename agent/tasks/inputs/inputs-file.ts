/**
 * Writes the file SYNKTI_INPUTS_FILE, which tells a task whose outputs its data folder has, and with which values they
 * were computed. The file is outside that folder, because programs take each entry there for an input.
 */
import { chmod, writeFile } from 'node:fs/promises';
import { producerOf } from '@synkti/core/tasks/queue/fields';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import type { OutputFolder } from './producers.ts';

export const readsOutputs = ({ data }: Pick<TaskSpec, 'data'>): boolean => data.some((url) => producerOf(url) !== null);

/**
 * The paths are relative to the data folder, so the file is the same on each node.
 * @param outputs the output folders in each entry of the task's `data`
 */
export async function writeInputsFile(file: string, outputs: readonly (readonly OutputFolder[])[]): Promise<void> {
  const inputs = outputs.flatMap((folders, position) =>
    folders.map(({ id, path, files, values = {} }) => ({
      id,
      path: `${position}/${path}`.slice(0, -1),
      files,
      values,
    })),
  );
  await writeFile(file, `${JSON.stringify(inputs)}\n`);
  // The task runs as another user, whatever the agent's umask is.
  await chmod(file, 0o444);
}
