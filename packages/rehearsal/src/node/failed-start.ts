/** Recognizes a node that cannot start on this machine, so that a rehearsal does not wait for it. */
import type { EmulatorEvent } from '@synkti/emulator';
import { servingSlots } from '../answers.ts';
import type { Session } from '../report/session.ts';
import { lastLogLines } from '../service/service-log.ts';

/** Returns a signal whose reason is an error with the logs. */
export function watchStarts({ listeners, cloud, settings, look, display }: Session): AbortSignal {
  const failed = new AbortController();
  listeners.push((event) => {
    const problem = failed.signal.aborted ? null : failedStartIn(event);
    if (problem === null) return;
    // The node belongs to a stack that the user has deployed to a kept emulator, and that deployment reports it.
    if (event.type === 'machine' && display.stack?.isDeleted === true) return;
    // If other agents run, the machine is not the cause, and the checks judge how the cluster recovers.
    if (event.type === 'machine' && servingSlots(look()) > 0) return;
    // A rehearsal that is kept ends only with Ctrl-C.
    if (settings.keep) display.note(problem);
    const logs = event.type === 'machine' ? lastLogLines(cloud, settings.workload.name) : [];
    failed.abort(new Error([problem, ...logs].join('\n')));
  });
  return failed.signal;
}

/** Returns a sentence about the node, or null for other events. */
function failedStartIn(event: EmulatorEvent): string | null {
  if (event.type === 'trouble' && event.preventsBoot === true) {
    return `The node ${event.instanceId} cannot start: ${event.message}`;
  }
  if (event.type !== 'machine' || event.event.type !== 'ended') return null;
  const { next, error, end } = event.event;
  if (next?.restart !== false || next.reason !== 'start-limit') return null;
  const how = error ?? end.signal ?? `exit code ${end.exitCode}`;
  return `The node ${event.instanceId} cannot start, because its agent keeps failing (${how}).`;
}
