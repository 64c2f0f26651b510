/** Finds out whether the tasks of a drill's nodes have saved their work. */
import { queueReader } from '@synkti/aws/tasks/reader';
import { queueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import type { Cluster } from '@synkti/client';
import type { Finding } from '@synkti/client/checks';
import type { Spec } from '@synkti/core/spec/spec';
import { lostWorkText } from '@synkti/core/tasks/queue/checkpoints/unsaved';
import { countText } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { withReportedUsage } from '@synkti/jobs/reports';

type Task = Pick<TaskView, 'id' | 'lease'>;

/**
 * Notes the tasks that run on the nodes now, because they may have left the queue by the end of the drill.
 * @returns a function that judges them. It gives the reason if the queue cannot be read, and is absent for a service
 */
export async function watchSaves(
  { session }: Pick<Cluster, 'session'>,
  { bucket, workloads }: Spec,
  nodes: readonly string[],
): Promise<(() => Promise<Finding | string>) | undefined> {
  const workload = workloads.find((one) => one.kind === 'tasks');
  if (workload === undefined) return undefined;
  const store = queueStore(await session.client('s3'), bucket);
  const reader = queueReader(store, workload.leaseMs);
  const { tasks: before, nowMs: startedMs } = await reader.readOpen().catch(() => ({ tasks: [], nowMs: Date.now() }));
  async function judge(): Promise<Finding> {
    const open = [...before, ...(await reader.readOpen()).tasks];
    const hit = open.filter(({ lease }) => lease?.attempts.some(({ instanceId }) => nodes.includes(instanceId)));
    const keys = new Set(hit.map(({ key }) => key));
    if (keys.size === 0) return null;
    const { tasks } = await reader.read([...keys]);
    const reported = await withReportedUsage(
      store,
      tasks.filter(({ key }) => keys.has(key)),
    );
    return savesFinding(reported, nodes, startedMs);
  }
  return () => judge().catch((error) => `the tasks cannot be read: ${session.explain(error).message}`);
}

/** Judges the executions that ran on the nodes during the drill. A task without checkpoints is meant to start over. */
export function savesFinding(tasks: readonly Task[], nodes: readonly string[], startedMs: number): Finding {
  const problems = tasks.flatMap(({ id, lease }) =>
    (lease?.attempts ?? []).flatMap(({ instanceId, end, endedMs, redoneMs, saveProblem, checkpoints, canSave }) => {
      const hasSaves = saveProblem !== undefined || checkpoints !== undefined || canSave === true;
      // The end of a lost execution is its last sign of life, which can precede the drill.
      const isEarlier = end !== 'lost' && endedMs !== null && endedMs < startedMs;
      if (!nodes.includes(instanceId) || !hasSaves || isEarlier || end === 'done') return [];
      if (end === null) return [`${id} was not saved and passed on by the end of the drill`];
      const problem = saveProblem ?? (end === 'lost' ? 'its node ended before it had passed the task on' : null);
      return [problem && printable(`${id} lost ${lostWorkText(redoneMs)}: ${problem}`)];
    }),
  );
  if (problems.length === 0) return null;
  const because = problems.filter((problem) => problem !== null);
  return { figure: `${problems.length - because.length} of ${countText(problems.length, 'task')}`, because };
}
