import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { writeTasksJson } from '../../src/tasks/list-json.ts';

/** Returns the pieces in which `synkti tasks list --json` prints these tasks. */
export async function printedJson(store: QueueStore, tasks: readonly TaskView[]): Promise<string[]> {
  const pieces: string[] = [];
  await writeTasksJson(store, { cluster: 'c', tasks, unknown: [] }, async (piece) => void pieces.push(piece));
  return pieces;
}

export const tasksJson = async (store: QueueStore, tasks: readonly TaskView[]): Promise<object[]> =>
  JSON.parse((await printedJson(store, tasks)).join('')).tasks;
