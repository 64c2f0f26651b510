/** Looks into a running task. Start with `openInspection`. */

export { Conversation } from '../src/tasks/inspection/conversation.ts';
export { type ExecResult, execInTask } from '../src/tasks/inspection/exec.ts';
export { getLiveFiles, type LiveCopyState, type LiveOptions } from '../src/tasks/inspection/live-files.ts';
export { executionOf, type InspectedQueue, mayInspect, openInspection } from '../src/tasks/inspection/target.ts';
