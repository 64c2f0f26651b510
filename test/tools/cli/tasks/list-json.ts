import type { QueueStore } from '../../../../aws/tasks/store.js';
import type { TaskView } from '../../../../aws/tasks/view.js';
import { writeTasksJson } from '../../../../tools/cli/tasks/list-json.js';

/** Returns the pieces in which `synkti tasks list --json` prints these tasks. */
export async function printedJson(store: QueueStore, tasks: readonly TaskView[]): Promise<string[]> {
  const pieces: string[] = [];
  await writeTasksJson(store, { cluster: 'c', tasks, unknown: [] }, async (piece) => void pieces.push(piece));
  return pieces;
}

export const tasksJson = async (store: QueueStore, tasks: readonly TaskView[]): Promise<object[]> =>
  JSON.parse((await printedJson(store, tasks)).join('')).tasks;
