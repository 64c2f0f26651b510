/** Serves the live page, and builds the picture that it shows from a cluster or a rehearsal. */

export {
  type AxisCard,
  axisOf,
  type IncidentCard,
  type LogLine,
  MAX_INCIDENTS,
  MAX_LINES,
  type NodeCard,
  type Picture,
  type PictureParts,
  type Stage,
  type StepLine,
  type StepName,
} from '../src/picture.ts';
export { openPageServer, type PageServer } from '../src/server.ts';
export { ClusterPoller, nextIntervalMs, PollFailed } from '../src/source/cluster-poller.ts';
export { ClusterHistory } from '../src/source/history.ts';
export { issueCards, nodeCards, pictureOf, zonesOf } from '../src/source/picture.ts';
export type { DetailsQuery, TableQuery, TaskDetails, TaskTable } from '../src/task-cards.ts';
export { NO_TASK_PARTS, type TaskAnswers, TaskBoard, type TaskParts } from '../src/tasks/board.ts';
export { CachedStore, type QueueReads } from '../src/tasks/cached-store.ts';
