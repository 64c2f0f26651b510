/** Follows the tasks that the job of `--run` submits. The rehearsal learns of them only from the bucket. */

import type { TimelineEvent } from '@synkti/client/checks';
import type { Spec } from '@synkti/core/spec/spec';
import { expandOpenKey, parseArrayPart } from '@synkti/core/tasks/queue/arrays/arrays';
import { OPEN, parseArrayKey } from '@synkti/core/tasks/queue/keys';
import { parseTaskSpec } from '@synkti/core/tasks/queue/parse';
import { type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import type { EmulatorEvent } from '@synkti/emulator';
import type { Session } from '../../report/session.ts';
import { readAgentEvents } from './agent-events.ts';
import { BucketWatch } from './bucket-watch.ts';
import { type AgentEvent, type JobTaskFacts, type OwnTask, ownSpecOf, usableNotices, withUsedFolder } from './facts.ts';

/** Starts to watch, and returns the function that adds the job's tasks to the timeline. */
export function watchJobTasks(
  { settings, cloud, listeners }: Pick<Session, 'settings' | 'cloud' | 'listeners'>,
  spec: Spec,
): (events: readonly TimelineEvent[]) => { readonly jobTasks?: JobTaskFacts } {
  const queue = spec.workloads.find((workload) => workload.kind === 'tasks');
  if (settings.job === null || queue === undefined) return () => ({});
  const watch = new JobTaskWatch(spec.bucket);
  listeners.push((event) => watch.observe(event));
  const { faults, scenario, timings } = settings;
  return (events) => {
    const tasks = watch.tasks(readAgentEvents(cloud));
    if (tasks.length === 0) return {};
    const cutsOff = scenario.acts.some(({ act }) => act.type === 'partition' || act.type === 'pause');
    const jobTasks = {
      tasks,
      notices: usableNotices(events),
      noticeMs: timings.noticeMs,
      limitsUploads: faults.uploads?.bytesPerSecond != null,
      leaseMs: queue.leaseMs,
      disturbsLeases: cutsOff || faults.lostReplies !== undefined || faults.throttles !== undefined,
    };
    return { jobTasks };
  };
}

export class JobTaskWatch {
  readonly #bucket: string;
  readonly #stored: BucketWatch;
  /** The tasks of an array share one spec. */
  readonly #specs = new Map<string, TaskSpec>();

  constructor(bucket: string) {
    this.#bucket = bucket;
    this.#stored = new BucketWatch(bucket);
  }

  observe(event: EmulatorEvent): void {
    this.#stored.observe(event);
    if (event.type !== 'object') return;
    const { bucket, type, key, text } = event.change;
    if (bucket !== this.#bucket || type !== 'put' || !key.startsWith(OPEN)) return;
    if (parseArrayKey(key) === null) {
      const task = parseTaskSpec(text() ?? '');
      if (task.ok) this.#specs.set(taskKey(task.value), task.value);
      return;
    }
    const part = parseArrayPart(text() ?? '');
    if (!part.ok) return;
    for (const entry of expandOpenKey(key, part.value.open)) this.#specs.set(taskKey(entry), part.value.task);
  }

  /** @param logged the events of the agents by task */
  tasks(logged: ReadonlyMap<string, readonly AgentEvent[]>): OwnTask[] {
    return [...this.#specs].map(([key, spec]) => {
      const stored = this.#stored.stored(key);
      // A retry starts from a checkpoint of an earlier run, whose fencing tokens mean nothing in this one.
      const inherited =
        spec.resume === null ? [] : [{ ...spec.resume, fencingToken: 0, isConfirmed: false, contents: null }];
      const checkpoints = [...inherited, ...stored.checkpoints];
      return withUsedFolder({ ...ownSpecOf(spec), key, ...stored, checkpoints, events: logged.get(key) ?? [] });
    });
  }
}
