import { sumOf } from '@synkti/core/sum';
import { taskKey } from '@synkti/core/tasks/queue/task';
import type { RecordFound, TaskFacts, TaskWrite } from './facts.ts';

type LeaseWrite = Extract<TaskWrite, { type: 'lease' }>;

/** S3 dates objects in whole seconds, so a lease can appear older by up to this time. */
const S3_SECOND_MS = 1_000;

const isFinal = (write: LeaseWrite | null): boolean =>
  write !== null && write.state !== 'held' && write.state !== 'free';

/**
 * Checks all writes in the order of S3. These are the rules of core/tasks: fencing tokens never decrease. Only the holder, a
 * node that finds the lease expired, or a user who cancels can change a held lease. Final states do not change. Nodes do not
 * change the checkpoints of other holders.
 */
export function readLeaseHistory({ writes, leaseMs, records }: Pick<TaskFacts, 'writes' | 'leaseMs' | 'records'>) {
  const tasks = new Map<string, TaskLease>();
  for (const write of writes) {
    const task = tasks.get(write.task) ?? new TaskLease(write.task, leaseMs);
    tasks.set(write.task, task);
    task.observe(write);
  }
  const all = [...tasks.values()];
  return {
    /** Writes that break a rule, one line each. */
    faults: [...all.flatMap(({ faults }) => faults), ...recordFaults(records, tasks)],
    /** Tasks that a node claimed after the lease of the previous holder had expired. */
    takeovers: all.flatMap(({ takeovers }) => takeovers),
    /** Number of handoffs to another node. */
    handOvers: sumOf(all, ({ handOvers }) => handOvers),
    /** Writes that completed a task, by task. */
    completions: new Map([...tasks].map(([task, { completions }]) => [task, completions])),
  };
}

export type LeaseHistory = ReturnType<typeof readLeaseHistory>;

class TaskLease {
  readonly faults: string[] = [];
  readonly takeovers: { task: string; atMs: number; from: string }[] = [];
  readonly completions: LeaseWrite[] = [];
  readonly holders = new Map<number, string>();
  handOvers = 0;
  /** The last final write. The lease may have been deleted since. */
  final: LeaseWrite | null = null;
  readonly #task: string;
  readonly #leaseMs: number;
  #now: LeaseWrite | null = null;

  constructor(task: string, leaseMs: number) {
    this.#task = task;
    this.#leaseMs = leaseMs;
  }

  observe(write: TaskWrite): void {
    const now = this.#now;
    const others = (who: string): boolean => now?.state === 'held' && now.holder !== who;
    switch (write.type) {
      case 'lease':
        this.#change(write, now);
        return;
      case 'lease-deleted':
        // A node may delete its claim on a task that was archived in the meantime.
        if (!isFinal(now) && others(write.by)) this.#fault(write, `deleted the lease that ${now?.holder} held`);
        this.#now = null;
        return;
      case 'open-deleted':
        if (this.final === null && write.by !== 'user') this.#fault(write, 'removed it from the queue before its end');
        return;
      case 'checkpoint': {
        const owner = this.holders.get(write.fencingToken);
        if (owner !== undefined && owner !== write.by) {
          this.#fault(write, `changed a checkpoint of ${owner} (fencing token ${write.fencingToken})`);
        }
        return;
      }
      case 'checkpoint-deleted': {
        if (this.final !== null) return;
        const owner = this.holders.get(write.fencingToken);
        if (write.manifest !== null && write.manifest === now?.checkpoint) {
          this.#fault(write, 'deleted the checkpoint in the lease');
        } else if (owner !== write.by && others(write.by)) {
          this.#fault(
            write,
            `deleted a checkpoint of ${owner ?? 'an unknown node'} while ${now?.holder} held the lease`,
          );
        }
      }
    }
  }

  #change(write: LeaseWrite, now: LeaseWrite | null): void {
    const last = now ?? this.final;
    // If a response is lost, the client may send the request again.
    if (
      now !== null &&
      now.nonce === write.nonce &&
      now.fencingToken === write.fencingToken &&
      now.state === write.state
    ) {
      this.#now = write;
      return;
    }
    if (isFinal(now))
      this.#fault(write, `wrote "${write.state}" after its end (${now?.state}, fencing token ${now?.fencingToken})`);
    else if (now === null && this.final !== null && isFinal(write)) this.#fault(write, 'ended it again');
    else if (last !== null && write.fencingToken < last.fencingToken) {
      this.#fault(write, `wrote fencing token ${write.fencingToken} after ${last.fencingToken}`);
    } else if (now?.state === 'held') this.#overHeld(write, now);
    if (write.state === 'done') this.completions.push(write);
    if (write.holder !== null) this.holders.set(write.fencingToken, write.holder);
    if (isFinal(write)) this.final ??= write;
    this.#now = write;
  }

  #overHeld(write: LeaseWrite, now: LeaseWrite): void {
    if (write.by === now.holder) {
      if (write.fencingToken > now.fencingToken) this.handOvers++;
      return;
    }
    if (write.by === 'user') {
      if (write.state !== 'canceled') this.#fault(write, `wrote "${write.state}" over the lease of ${now.holder}`);
      return;
    }
    const ageMs = write.atMs - now.atMs;
    if (ageMs < this.#leaseMs - S3_SECOND_MS) {
      this.#fault(write, `wrote "${write.state}" over the lease of ${now.holder}, ${ageMs} ms old`);
    } else if (write.fencingToken <= now.fencingToken) {
      this.#fault(write, `took the lease of ${now.holder} with the same fencing token ${write.fencingToken}`);
    } else this.takeovers.push({ task: this.#task, atMs: write.atMs, from: now.holder ?? '' });
  }

  #fault(write: TaskWrite, what: string): void {
    this.faults.push(`${this.#task}: ${write.by} ${what}`);
  }
}

/** Compares each record with the final lease of its task. */
function recordFaults(records: readonly RecordFound[], tasks: ReadonlyMap<string, TaskLease>): string[] {
  return records.flatMap(({ lease }) => {
    const key = taskKey(lease);
    const final = tasks.get(key)?.final ?? null;
    if (final === null) return [`${key}: its record has the state "${lease.state}", but its lease never had`];
    return final.state === lease.state && final.fencingToken === lease.fencingToken && final.nonce === lease.nonce
      ? []
      : [
          `${key}: its record has the state "${lease.state}" (fencing token ${lease.fencingToken}), but its lease has "${final.state}" (${final.fencingToken})`,
        ];
  });
}
