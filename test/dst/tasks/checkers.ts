/**
 * Invariants of tasks. The checkers read the history of leases in S3 itself, so they do not depend on what nodes
 * believe. A `Violation` contains the time and the facts.
 */
import { stateInGate } from '../../../core/tasks/gates/decide.js';
import { parseGate } from '../../../core/tasks/gates/gate.js';
import { expandOpenKey, parseArrayPart } from '../../../core/tasks/queue/arrays.js';
import {
  type ArrayEntry,
  ENDED,
  outputPrefix,
  parseArrayKey,
  parseLeaseKey,
  parseOpenKey,
} from '../../../core/tasks/queue/keys.js';
import { parseLease, parseRecordLine } from '../../../core/tasks/queue/parse.js';
import { type Lease, parseTaskKey, taskKey } from '../../../core/tasks/queue/task.js';
import type { WorkerEffect } from '../../../core/tasks/worker/port.js';
import { Violation } from '../checkers.js';
import type { Machine } from './machine.js';
import { restoredSteps } from './program.js';
import type { ModelS3, StoredObject } from './s3.js';

function membersIn(entry: ArrayEntry, body: string): string[] {
  const part = parseArrayPart(body);
  return part.ok ? expandOpenKey(entry.key, part.value.open).map(taskKey) : [];
}

const FINAL = new Set(['done', 'failed', 'canceled']);

export class TaskCheckers {
  readonly completed = new Map<string, Lease>();
  readonly submitted = new Set<string>();
  /** The executions that computed all the work of their task, as `task/fencing token`. */
  readonly finished = new Set<string>();
  readonly #leaseMs: number;
  readonly #nowMs: () => number;
  readonly #fences = new Map<string, number>();
  s3: ModelS3 | null = null;

  constructor(leaseMs: number, nowMs: () => number) {
    this.#leaseMs = leaseMs;
    this.#nowMs = nowMs;
  }

  changed(by: string, key: string, before: StoredObject | null, after: StoredObject | null): void {
    const lease = parseLeaseKey(key);
    if (lease !== null) this.#lease(by, taskKey(lease), before, after);
    const open = parseOpenKey(key);
    if (open !== null && after === null && !this.completed.has(taskKey(open))) {
      throw this.#violation(`${by} deletes the open object of ${taskKey(open)}, which has not ended`);
    }
    const part = parseArrayKey(key);
    if (part !== null && before !== null) {
      const left = new Set(after === null ? [] : membersIn(part, after.body));
      const lost = membersIn(part, before.body).find((task) => !left.has(task) && !this.completed.has(task));
      if (lost !== undefined) throw this.#violation(`${by} removes ${lost} from its array, which has not ended`);
    }
    if ((before !== null || after === null) && key.startsWith('tasks/checkpoints/')) this.#whole(by, key);
  }

  /** Runs before a machine carries out an effect. */
  onEffect(machine: Machine, effect: WorkerEffect): void {
    if (effect.type !== 'run-task') return;
    const task = taskKey(effect.spec);
    const archived = this.completed.has(task) && !this.#isOpen(task);
    const received = machine.worker.tasks.get(task)?.incoming != null;
    if (archived && !received) throw this.#violation(`${machine.id} runs ${task}, which was archived`);
  }

  /** A late request can create the open object of a task again that has ended and left its gate. See graph-checkers.ts. */
  #isRevived(task: string, openKey: string): boolean {
    const gateKey = /"gate":"([^"]+)"/.exec(this.s3?.objects.get(openKey)?.body ?? '')?.[1];
    if (gateKey === undefined || !this.completed.has(task)) return false;
    const gate = parseGate(this.s3?.objects.get(gateKey)?.body ?? '');
    return !gate.ok || stateInGate(gate.value, parseTaskKey(task)) === null;
  }

  #isOpen(task: string, countsRevived = true): boolean {
    const { s3 } = this;
    return (
      s3?.under('tasks/open/').some((key) => {
        if (!countsRevived && this.#isRevived(task, key)) return false;
        const part = parseArrayKey(key);
        return part === null
          ? key.endsWith(`-${task}`)
          : membersIn(part, s3.objects.get(key)?.body ?? '').includes(task);
      }) ?? false
    );
  }

  #lease(by: string, task: string, before: StoredObject | null, after: StoredObject | null): void {
    const was = before === null ? null : this.#read(before.body);
    if (after === null) {
      if (this.#isOpen(task, false)) throw this.#violation(`${by} deletes the lease of ${task}, which is open`);
      return;
    }
    const is = this.#read(after.body);
    const ageMs = before === null ? 0 : this.#nowMs() - before.atMs;
    const problem = this.#transition(by, was, is, ageMs);
    if (problem !== null) {
      const said = (l: Lease | null): string =>
        l === null ? 'nothing' : `${l.state} ${l.fencingToken} ${l.holder ?? ''}`;
      throw this.#violation(`${by} changes ${task} from ${said(was)} to ${said(is)} after ${ageMs} ms: ${problem}`);
    }
    // A late cancellation of an archived task has no effect, and nodes delete its lease.
    if (by === 'cli' && was === null && this.completed.has(task)) return;
    const known = this.#fences.get(task) ?? 0;
    // A late claim of a finished task starts from 1 again, but its task never runs.
    if (is.fencingToken < known && !(is.fencingToken === 1 && this.completed.has(task))) {
      throw this.#violation(`the fencing token of ${task} decreases from ${known} to ${is.fencingToken}`);
    }
    this.#fences.set(task, Math.max(known, is.fencingToken));
    if (FINAL.has(is.state)) {
      if (this.completed.has(task)) throw this.#violation(`${by} ends ${task} a second time, as ${is.state}`);
      if (is.state === 'done' && !this.finished.has(`${task}/${is.fencingToken}`)) {
        throw this.#violation(`${by} calls ${task} done, although its program only saved its state`);
      }
      if (is.output !== undefined && !this.s3?.objects.has(`${outputPrefix(is, is.output.fencingToken)}model`)) {
        throw this.#violation(`${by} calls ${task} done before its output is in the bucket`);
      }
      this.completed.set(task, is);
    }
    if (is.checkpoint !== null && is.checkpoint.manifest !== was?.checkpoint?.manifest && this.s3 !== null) {
      const steps = restoredSteps(this.s3, is.checkpoint);
      if (typeof steps === 'string')
        throw this.#violation(`${by} commits a checkpoint of ${task} that is inconsistent: ${steps}`);
    }
  }

  /** Returns the reason why this change of the lease is not allowed, or null. */
  #transition(by: string, was: Lease | null, is: Lease, ageMs: number): string | null {
    if (by === 'cli') return was !== null && FINAL.has(was.state) ? 'it had ended' : null;
    if (was === null) return is.fencingToken === 1 && is.state === 'held' && is.holder === by ? null : 'no claim';
    if (FINAL.has(was.state)) return 'it had ended';
    const mine = was.state === 'held' && was.holder === by;
    if (is.fencingToken === was.fencingToken) {
      if (!mine) return 'not the holder';
      return is.state === 'held' && is.holder !== by ? 'another holder without a new fencing token' : null;
    }
    if (is.fencingToken !== was.fencingToken + 1) return 'the fencing token must increase by one';
    if (was.state === 'free') return null;
    if (mine && is.state === 'held' && is.holder !== by) return null;
    return ageMs > this.#leaseMs ? null : 'the lease has not expired';
  }

  /** The checkpoint in a lease must stay complete while the task may need it. */
  #whole(by: string, key: string): void {
    const { s3 } = this;
    const task = key.split('/')[2] ?? '';
    const object = s3?.objects.get(`tasks/lease/${task}`);
    if (s3 === null || object === undefined || this.completed.has(task)) return;
    const { checkpoint } = this.#read(object.body);
    const steps = checkpoint === null ? 0 : restoredSteps(s3, checkpoint);
    if (typeof steps === 'string')
      throw this.#violation(`${by} deletes or replaces files that the checkpoint of ${task} needs: ${steps}`);
  }

  #read(body: string): Lease {
    const parsed = parseLease(body);
    if (!parsed.ok) throw this.#violation(`cannot read a lease: ${parsed.error}`);
    return parsed.value;
  }

  onTorn(machine: Machine, task: string, why: string): void {
    // A node that no longer holds the task may read files during their deletion. This does no harm.
    const object = this.s3?.objects.get(`tasks/lease/${task}`);
    const lease = object === undefined ? null : this.#read(object.body);
    if (lease?.holder !== machine.id) return;
    throw this.#violation(`${machine.id} restores an inconsistent checkpoint of ${task}: ${why}`);
  }

  /** Returns true when all tasks ended and their objects are deleted. */
  settled(): boolean {
    const { s3 } = this;
    return s3 !== null && s3.under('tasks/open/').length === 0 && s3.under('tasks/lease/').length === 0;
  }

  atEnd(): void {
    const { s3 } = this;
    if (s3 === null) return;
    for (const task of this.submitted) if (!this.completed.has(task)) throw this.#violation(`${task} has not ended`);
    const left = [...s3.under('tasks/open/'), ...s3.under('tasks/lease/')];
    if (left.length > 0) throw this.#violation(`not deleted: ${left.join(', ')}`);
    const journal = new Map<string, Lease>();
    for (const key of s3.under(ENDED)) {
      for (const line of (s3.objects.get(key)?.body ?? '').trim().split('\n')) {
        const parsed = parseRecordLine(line);
        if (!parsed.ok) throw this.#violation(`cannot read a line of a journal: ${parsed.error}`);
        journal.set(taskKey(parsed.value.spec), parsed.value.lease);
      }
    }
    for (const [task, lease] of this.completed) {
      const said = journal.get(task);
      if (said === undefined) throw this.#violation(`${task} is in no journal`);
      if (said.state !== lease.state || said.fencingToken !== lease.fencingToken || said.nonce !== lease.nonce) {
        throw this.#violation(
          `the journal calls ${task} ${said.state} ${said.fencingToken}, its lease ${lease.state} ${lease.fencingToken}`,
        );
      }
    }
  }

  #violation(what: string): Violation {
    return new Violation(`at ${(this.#nowMs() / 1000).toFixed(3)} s: ${what}`);
  }
}
