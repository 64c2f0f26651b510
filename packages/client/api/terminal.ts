/** What each command needs to talk to its user: advice, suggested commands, layout, and files. It loads no AWS SDK. */

export { type Advice, asNotes, asRisks, type Changes, joinChanges, type Suggestion } from '../src/advice/advice.ts';
export {
  completeCommandLines,
  completeCommands,
  type Selection,
  withNpx,
  wrapAroundCommands,
} from '../src/cluster/suggestions.ts';
export { firstEntries, makeFolder, readJson, readText, requireWritable, writeWhole } from '../src/files.ts';
export { columns, padding, textWidth, wrap } from '../src/layout.ts';
export { packagePath, packageRoot } from '../src/own-files.ts';
