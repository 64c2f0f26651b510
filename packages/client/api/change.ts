/** Changes a running cluster. Each change is an `ActionPlan`, which the caller shows and then carries out. */

export { avoidZonePlan } from '../src/change/avoid-zone.ts';
export { drainPlan, replacePlan } from '../src/change/drain.ts';
export { journalLine, readJournal } from '../src/change/journal.ts';
export { readChunk, taskLog, workloadLog } from '../src/change/live-log.ts';
export { nodeText, pickNode, pickNodes } from '../src/change/pick.ts';
export type { ActionContext, ActionPlan, ActionResult, Progress } from '../src/change/plan.ts';
export { type CommandEnd, type NodeCommand, runOnNode, shellCommand } from '../src/change/run-command.ts';
export { limitsPlan, pausePlan, scalePlan } from '../src/change/scale.ts';
export { updatePlan } from '../src/change/update.ts';
