/**
 * From flags or a task file to the queue. `readSubmission` reads the tasks, and `checkAndSubmit` uploads and submits
 * them.
 */

export { uploadData } from '../src/tasks/data/data-upload.ts';
export {
  createDataLister,
  type HashedData,
  hashData,
  type ListedData,
  localDataNotes,
} from '../src/tasks/data/local-data.ts';
export { adviseOnFiles, adviseOnQueue } from '../src/tasks/submit/advice.ts';
export { commitText, currentUser, type Labels, labelsOf, readLabels } from '../src/tasks/submit/labels.ts';
export { readLastSave, readNoticeWarning } from '../src/tasks/submit/notice-fit.ts';
export type { NoticeWarning } from '../src/tasks/submit/notice-warning.ts';
export { rehearsalNote, withOnDemandAfter, withoutOnDemand } from '../src/tasks/submit/on-demand.ts';
export type { PutEnd } from '../src/tasks/submit/put.ts';
export { RUN_OPTIONS, type RunOptions } from '../src/tasks/submit/run-options.ts';
export { changesText, readSubmission, type Submission, submissionOf } from '../src/tasks/submit/submission.ts';
export {
  type AcceptedSubmission,
  type CheckOptions,
  checkAndSubmit,
  checkTasks,
  submitTasks,
} from '../src/tasks/submit/submit.ts';
export {
  ALL_FLAGS,
  ALL_OPTIONS,
  firstGivenFlag,
  flagKey,
  flagName,
  flagWords,
  isRepeatable,
  lineOfFlags,
  repeatedFlagNotes,
  type TaskFlags,
} from '../src/tasks/submit/task-flags.ts';
export { screenFiles } from '../src/tasks/upload/credentials.ts';
export { RESULTS_FOLDER } from '../src/tasks/upload/ignore-rules.ts';
export { createPacker, type PackedFolder } from '../src/tasks/upload/workdir.ts';
