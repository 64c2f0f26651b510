/** Fits `--on-demand` and `--on-demand-after` to the place where a task runs, and says what a user would not expect there. */

import type { Session } from '@synkti/client';
import type { Advice } from '@synkti/client/terminal';
import type { Spec } from '@synkti/core/spec/spec';
import { offersOnDemand } from '@synkti/core/tasks/node-types';
import { limitingBase } from '@synkti/core/tasks/on-demand-offer';
import { requiring, type TaskSpec, withoutFeature } from '@synkti/core/tasks/queue/task';
import { countText, several } from '@synkti/core/text/format';

/**
 * Returns the task without `onDemandAfter` and without the feature that it requires. If that was its only feature, its
 * `format` returns to 1. Local clusters and rehearsals run it like this.
 */
export function withoutOnDemand(task: TaskSpec): TaskSpec {
  if (task.onDemandAfter === undefined) return task;
  const { onDemandAfter: _, ...rest } = task;
  return withoutFeature(rest, 'onDemand');
}

/**
 * Sets or removes a task's `onDemandAfter`, and updates `requires` and `format` to match. A member whose results
 * `--continue` only copies never gets the option, because any node can do that.
 */
export function withOnDemandAfter(task: TaskSpec, onDemandAfter: number | undefined): TaskSpec {
  const plain = withoutOnDemand(task);
  if (onDemandAfter === undefined || task.continues?.carried !== undefined) return plain;
  return requiring({ ...plain, onDemandAfter }, 'onDemand');
}

type SessionTarget = Pick<Session, 'local' | 'endpoint'>;

/** True for the cluster that `synkti rehearse` makes without a stack. Its user has no app that could add On-Demand nodes. */
const isPlainRehearsal = ({ endpoint }: SessionTarget, spec: Spec): boolean =>
  endpoint !== null && spec.cluster === 'rehearsal' && !offersOnDemand(spec);

/** True if no On-Demand node will ever come, and the user has nothing to change. Tasks then run without the option. */
export const ignoresOnDemand = (session: SessionTarget, spec: Spec): boolean =>
  session.local !== undefined || isPlainRehearsal(session, spec);

export const rehearsalNote = (ids: readonly string[]): Advice => ({
  text: `a rehearsal ignores the On-Demand option of ${several(ids, 3)}. It runs such tasks on any node, and still interrupts them.`,
});

/** Returns a note if the tasks can use only the cluster's On-Demand base, or can still be interrupted. */
export function onDemandNotes(session: SessionTarget, spec: Spec, tasks: readonly TaskSpec[]): Advice[] {
  const ids = tasks.flatMap(({ id, onDemandAfter }) => (onDemandAfter === undefined ? [] : id));
  if (ids.length === 0 || session.local !== undefined) return [];
  if (isPlainRehearsal(session, spec)) return [rehearsalNote(ids)];
  const base = limitingBase(spec);
  if (base === null) return [];
  const text = `cluster "${spec.cluster}" ${base.cause}, so tasks that need On-Demand share the ${countText(base.nodes, 'node')} of capacity.onDemandBase, and may wait for room there.`;
  return [{ text }];
}
