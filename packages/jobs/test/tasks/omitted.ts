import type { Omission } from '../../src/tasks/upload/omissions.ts';
import type { PackedFolder } from '../../src/tasks/upload/workdir.ts';

/** Adds the paths of each topic that a user is told about, under the topic's name. */
export function withTopics(packed: PackedFolder) {
  const none = { tracked: [], records: [], withoutRoom: [], excludedEnvironments: [] };
  const topics = Object.fromEntries(packed.omissions.map(({ topic, paths }) => [topic, paths]));
  return Object.assign(none as Partial<Record<Omission['topic'], readonly string[]>>, topics as object, packed);
}
