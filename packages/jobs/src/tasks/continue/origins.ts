/** Finds the run that has the work of a task. That is an earlier task if this one ended before it had copied its source. */
import { inParallel } from '@synkti/aws/parallel';
import { specOf } from '@synkti/aws/tasks/end';
import { withKeptSave } from '@synkti/aws/tasks/kept';
import type { TaskView } from '@synkti/aws/tasks/view';
import { withoutIndex } from '@synkti/core/tasks/queue/arrays/member-id';
import { homeOf, type Source, sourceOf } from '@synkti/core/tasks/queue/continuation/continuation';
import { resumePoint } from '@synkti/core/tasks/queue/leases';
import { type CheckpointRef, type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import type { TaskQueue } from '../named-tasks.ts';

/** The run that has the work of a task. */
export interface Origin {
  readonly view: TaskView;
  readonly spec: TaskSpec;
  /** The run's last checkpoint. It is null if the run is done, or has saved none. */
  readonly checkpoint: CheckpointRef | null;
}

/** Returns the reference to this run that a continuing task stores in its spec. */
export const asSource = ({ spec }: Origin): Source => ({ id: spec.id, run: spec.run, home: homeOf(spec) });

type Queue = Pick<TaskQueue, 'store' | 'reader'>;

async function readOrigin({ store, reader }: Queue, view: TaskView): Promise<Origin> {
  // A node archives a task shortly after its end, and only its record then has the spec.
  const spec =
    (await specOf(store, view)) ?? (await reader.read([view.id])).tasks.find(({ key }) => key === view.key)?.spec;
  if (spec == null) throw new Error(`The task ${view.key} has neither an open object nor a record.`);
  const { lease } = await withKeptSave(store, view);
  return { view, spec, checkpoint: view.state === 'done' ? null : resumePoint(lease, spec) };
}

/**
 * Returns for each task the run that has its work: the task itself, or the one that it continued if it ended without
 * saving. A submission names the run that has the work, so one step back is enough.
 *
 * @param views tasks that have ended
 */
export async function findOrigins(queue: Queue, views: readonly TaskView[]): Promise<Origin[]> {
  const own = await inParallel(views, (view) => readOrigin(queue, view));
  const sources = own.map(({ view, spec, checkpoint }) =>
    view.state === 'done' || checkpoint !== null ? null : sourceOf(spec),
  );
  const names = new Set(sources.flatMap((source) => (source === null ? [] : withoutIndex(source.id))));
  if (names.size === 0) return own;
  const known = new Map((await queue.reader.read([...names])).tasks.map((view) => [view.key, view]));
  return inParallel(own, async (origin, index) => {
    const source = sources[index];
    const earlier = source == null ? undefined : known.get(taskKey(source));
    return earlier === undefined ? origin : readOrigin(queue, earlier);
  });
}
