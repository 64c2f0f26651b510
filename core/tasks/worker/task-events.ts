/** Applies what the host reports about one execution. */

import { MAX_SIGNALED } from '../queue/reports/attempt-extras.ts';
import type { Writable } from './access.ts';
import { requestReplan } from './drain/drain.ts';
import { cancelOffer } from './drain/handoff.ts';
import { endRescue } from './drain/rescue.ts';
import type { WorkerEvent } from './port.ts';
import { handleOutputResult } from './running/ending.ts';
import { handleActivity } from './running/idle-reports.ts';
import { handleCarried, handleProgramEnded, handleProgramStarted } from './running/program.ts';
import { handleInherited, handleMarker, handleSaved, handleSaveFailed, handleSaveNeedless } from './running/saves.ts';
import { handleSaveBegun } from './running/unsaved.ts';

type TaskEvent = Extract<WorkerEvent, { readonly task: string }>;

export function handleTaskEvent(state: Writable<'drain' | 'gossip' | 'queue' | 'tasks'>, event: TaskEvent): void {
  if (event.type === 'files-kept') endRescue(state, event);
  const task = state.tasks.get(event.task);
  // A late event can belong to an execution that has left this node, even if the same task has come back since.
  if (task === undefined || task.fencingToken !== event.fencingToken) return;
  switch (event.type) {
    case 'task-started':
      handleProgramStarted(state, task, event);
      return;
    case 'task-carried':
    case 'task-ended':
      if (event.type === 'task-carried') handleCarried(state, task, event.copy);
      else handleProgramEnded(state, task, event);
      // A program that ended on its own leaves nothing to hand off.
      if (task.stopReason === null) cancelOffer(state, task);
      return;
    case 'task-usage':
      // A late sample must not replace the final usage, which came with the exit.
      if (task.exit === null) task.usage = event.usage;
      return;
    case 'task-activity':
      handleActivity(state, task, event.sample);
      return;
    case 'task-signaled':
      task.signaled = event.names.join(', ').slice(0, MAX_SIGNALED);
      return;
    case 'task-can-save':
      task.canSave = true;
      return;
    case 'files-at-risk':
      task.atRisk = { files: event.files, bytes: event.bytes };
      return;
    case 'output-saved':
    case 'output-failed':
      handleOutputResult(state, task, event);
      return;
    case 'files-kept':
      task.keepUntilMs = 'over';
      return;
    // Below, an event that ends with `break` changes the inputs of the evacuation plan.
    case 'task-not-notified':
      task.notification &&= { ...task.notification, isDelivered: false, mayHaveArrived: event.mayHaveArrived === true };
      break;
    case 'checkpoint-inherited':
      handleInherited(task, event.checkpoint);
      return;
    case 'task-marked':
      handleMarker(state, task, event.progress);
      break;
    case 'save-begun':
      handleSaveBegun(state, task, event.seq, event.files);
      return;
    case 'task-size':
      task.saves.size = { bytes: event.bytes, changedBytes: event.changedBytes };
      task.saves.changedSinceMs = event.changedBytes === 0 ? null : (task.saves.changedSinceMs ?? state.nowMs);
      break;
    case 'saved':
      handleSaved(state, task, event);
      break;
    case 'save-needless':
      handleSaveNeedless(task);
      break;
    case 'save-failed':
      handleSaveFailed(state, task, event, event.isBlocked);
      break;
  }
  requestReplan(state);
}
