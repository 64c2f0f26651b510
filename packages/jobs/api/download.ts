/** Downloads outputs, checkpoints, and kept files. Start with `getWithRescued`. */

export { findUnneededCheckpoints } from '../src/tasks/download/clean.ts';
export { FolderDownload } from '../src/tasks/download/download.ts';
export { hideDownload } from '../src/tasks/download/download-rules.ts';
export { type ExposedCredentials, type GetResult, subfolderOf } from '../src/tasks/download/get.ts';
export {
  isAllOutside,
  type KeptSummary,
  keptCommand,
  mayHaveKeptFiles,
  runName,
  sampleKept,
  waitForKeptFiles,
} from '../src/tasks/download/kept-files.ts';
export { leftBehindBy, leftBehindNote, leftBehindText, rescueCommand } from '../src/tasks/download/left-behind.ts';
export { listCheckpoint, listOutput, ObjectGone } from '../src/tasks/download/remote-files.ts';
export { getRescued, getWithRescued } from '../src/tasks/download/rescued-files.ts';
