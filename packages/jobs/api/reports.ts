/** What a task has done: its log, result, usage, and cost, and why it waits or has failed. Nothing here writes. */

export { withMissingImages } from '../src/status/missing-images.ts';
export { withWaitingTasks } from '../src/status/waiting-tasks.ts';
export { type Cost, costOf, dollarText } from '../src/tasks/reports/cost.ts';
export {
  findCurves,
  hasLiveValues,
  lineOf,
  readCurves,
  readCurvesAt,
  readLatest,
  readLatestAt,
  reportedJson,
  seriesJson,
} from '../src/tasks/reports/curves.ts';
export { type EndedTask, EndedTasks } from '../src/tasks/reports/ended.ts';
export { downloadAdvice, endCause, failureCause, lacksPackages, splitNodeLines } from '../src/tasks/reports/failure.ts';
export { idleWarnings, mayBeIdle, withIdleness } from '../src/tasks/reports/idle-tasks.ts';
export { deadlineVerdict, lateMs, lateText, withLateness } from '../src/tasks/reports/lateness.ts';
export {
  bytesAfter,
  copyLog,
  type LiveCopy,
  readCopy,
  readLiveLog,
  readLog,
  readLogBytes,
  readMarkedLog,
  readSetupLog,
} from '../src/tasks/reports/logs.ts';
export { missingModuleAdvice } from '../src/tasks/reports/missing-module.ts';
export { readNotes, selectWithNotes } from '../src/tasks/reports/notes.ts';
export {
  arrayOnDemandLines,
  arrayOnDemandReport,
  onDemandLines,
  onDemandReport,
} from '../src/tasks/reports/on-demand.ts';
export { pauseWarnings, readPauseWarnings } from '../src/tasks/reports/pauses.ts';
export { readableChunks, readableLog } from '../src/tasks/reports/readable-log.ts';
export { withReportedUsage } from '../src/tasks/reports/reported-usage.ts';
export {
  type FieldValue,
  fieldNames,
  fieldsOfNumbers,
  fieldText,
  type ResultFields,
  type ResultRow,
  type ResultSummary,
  readResult,
  readResultRows,
  readResultText,
  resultFields,
  summarizeResult,
  type TaskWithResult,
  withResults,
} from '../src/tasks/reports/results.ts';
export { gpuText, totalUsage } from '../src/tasks/reports/total-usage.ts';
export { readVersions, type VersionReport } from '../src/tasks/reports/versions.ts';
export {
  type FollowedQueue,
  isAhead,
  needAndFit,
  readCurrentWaitReason,
  readWaitReason,
  slotFacts,
  suspendFacts,
  whyUnsupported,
} from '../src/tasks/reports/waiting.ts';
export { workText } from '../src/tasks/reports/work-text.ts';
