/**
 * What must never happen to a task. These checks read the history of leases in S3 itself, so they do not depend on what nodes
 * believe.
 */
import { stateInGate } from '@synkti/core/tasks/gates/decide';
import { parseGate } from '@synkti/core/tasks/gates/gate';
import { expandOpenKey, parseArrayPart } from '@synkti/core/tasks/queue/arrays/arrays';
import {
  type ArrayEntry,
  ENDED,
  outputPrefix,
  parseArrayKey,
  parseLeaseKey,
  parseOpenKey,
} from '@synkti/core/tasks/queue/keys';
import { parseLease, parseRecordLine } from '@synkti/core/tasks/queue/parse';
import { type Lease, parseTaskKey, type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import { freeResources } from '@synkti/core/tasks/worker/resources';
import type { StoredObject } from '@synkti/testing/model-s3';
import type { Machine } from '../world/machine.ts';
import { behaviorOf, restoredSteps } from '../world/program.ts';
import { hasEnded } from '../world/tasks.ts';
import type { World } from '../world/world.ts';
import { checkRequestsOnStart } from './requests.ts';
import { Violation } from './violation.ts';

function membersIn(entry: ArrayEntry, body: string): string[] {
  const part = parseArrayPart(body);
  return part.ok ? expandOpenKey(entry.key, part.value.open).map(taskKey) : [];
}

const FINAL = new Set(['done', 'failed', 'canceled']);

const unsafe = (problem: string): Violation => new Violation('Safety', problem);

function read(body: string): Lease {
  const parsed = parseLease(body);
  if (!parsed.ok) throw unsafe(`cannot read a lease: ${parsed.error}`);
  return parsed.value;
}

export class LeaseChecks {
  /** The final lease of each run that has ended. */
  readonly completed = new Map<string, Lease>();
  /** The most tasks of each throttled array that had started and not ended. */
  readonly peaks = new Map<string, number>();
  /** How often any task has started, and how often a node has claimed a task that was already archived. */
  starts = 0;
  revivals = 0;
  readonly #world: World;
  /** The leases in the bucket. */
  readonly #leases = new Map<string, Lease>();
  readonly #archived = new Set<string>();
  /** The executions that computed all the work of their task, as `task/fencing token`. */
  readonly #finished = new Set<string>();
  readonly #fences = new Map<string, number>();

  constructor(world: World) {
    this.#world = world;
  }

  onFinished(task: string, fencingToken: number): void {
    this.#finished.add(`${task}/${fencingToken}`);
  }

  onChange(by: string, key: string, before: StoredObject | null, after: StoredObject | null): void {
    const lease = parseLeaseKey(key);
    if (lease !== null) this.#lease(by, taskKey(lease), before, after);
    const open = parseOpenKey(key);
    if (open !== null && after === null && !this.completed.has(taskKey(open))) {
      throw unsafe(`${by} deletes the open object of ${taskKey(open)}, which has not ended`);
    }
    const part = parseArrayKey(key);
    if (part !== null && before !== null) {
      const left = new Set(after === null ? [] : membersIn(part, after.body));
      const lost = membersIn(part, before.body).find((task) => !left.has(task) && !this.completed.has(task));
      if (lost !== undefined) throw unsafe(`${by} removes ${lost} from its array, which has not ended`);
    }
    if ((before !== null || after === null) && key.startsWith('tasks/checkpoints/')) this.#whole(by, key);
  }

  onStart({ node, bridge }: Machine, spec: TaskSpec): void {
    const { tasks } = this.#world;
    const key = taskKey(spec);
    const state = bridge?.worker.state;
    this.starts++;
    // A task that comes from a draining node starts before its node has the lease.
    const isReceived = state?.tasks.get(key)?.incoming != null;
    const isArchived = this.#archived.has(key) || (this.completed.has(key) && !this.#isOpen(key));
    if (isArchived && !isReceived) throw unsafe(`${node.name} runs ${key}, which was archived`);
    const task = tasks.all.get(spec.id);
    const early = task && tasks.predecessorsOf(task).find(({ doneMs }) => doneMs === null);
    if (early !== undefined) throw unsafe(`${spec.id} starts before ${early.id} is done`);
    checkRequestsOnStart(node, spec);
    this.#world.checks.onDemand.onStart(node, spec.id);
    const free = state === undefined ? [] : Object.values(freeResources(state));
    if (free.some((amount) => amount < 0)) throw unsafe(`${node.name} has no room for ${key}`);
  }

  /** Lost nodes and requests must not use up the retries of a task. */
  #mayFail(lease: Lease): boolean {
    // work.ts judges the time limit.
    if (this.#world.checks.work.reachedLimit.has(`${lease.id}.${lease.run}`)) return true;
    const { all } = this.#world.tasks;
    const spec = all.get(lease.id)?.spec;
    if (spec === undefined) return true;
    const { exit, deadly, reaction } = behaviorOf(spec);
    return exit > 0 || deadly || reaction !== undefined || this.#seemsDeadly(lease);
  }

  /**
   * Nothing tells a task that crashes its nodes from one whose nodes keep crashing. The manual fails it after four such
   * nodes, of which two must have crashed without a task that does that.
   */
  #seemsDeadly({ attempts }: Lease): boolean {
    const { nodes, tasks } = this.#world;
    const deadly = [...tasks.all.values()].filter(({ spec }) => behaviorOf(spec).deadly);
    const killed = new Set(deadly.flatMap(({ starts }) => starts.map(({ node }) => node.id)));
    const crashed = attempts.filter(
      ({ end, instanceId }) => end === 'lost' && nodes.get(instanceId)?.record.interruption === null,
    );
    return crashed.length >= 4 && crashed.filter(({ instanceId }) => !killed.has(instanceId)).length >= 2;
  }

  #checkThrottle({ id }: Lease): void {
    const { tasks } = this.#world;
    const { group = '', spec } = tasks.all.get(id) ?? {};
    if (spec?.maxRunning === undefined) return;
    const active = tasks.named(group).filter((task) => task.lease !== null && !hasEnded(task)).length;
    this.peaks.set(group, Math.max(active, this.peaks.get(group) ?? 0));
    if (active > spec.maxRunning) throw unsafe(`${active} tasks of ${group} run at once`);
  }

  /** A late request can create the open object of a task again that has ended and left its gate. */
  #isRevived(task: string, openKey: string): boolean {
    const gateKey = /"gate":"([^"]+)"/.exec(this.#world.s3.objects.get(openKey)?.body ?? '')?.[1];
    if (gateKey === undefined || !this.completed.has(task)) return false;
    const gate = parseGate(this.#world.s3.objects.get(gateKey)?.body ?? '');
    return !gate.ok || stateInGate(gate.value, parseTaskKey(task)) === null;
  }

  #isOpen(task: string, countsRevived = true): boolean {
    const { s3 } = this.#world;
    return s3.under('tasks/open/').some((key) => {
      const part = parseArrayKey(key);
      const hasTask =
        part === null ? key.endsWith(`-${task}`) : membersIn(part, s3.objects.get(key)?.body ?? '').includes(task);
      return hasTask && (countsRevived || !this.#isRevived(task, key));
    });
  }

  #lease(by: string, task: string, before: StoredObject | null, after: StoredObject | null): void {
    const was = this.#leases.get(task) ?? null;
    if (after === null) {
      this.#leases.delete(task);
      if (this.completed.has(task)) this.#archived.add(task);
      if (this.#isOpen(task, false)) throw unsafe(`${by} deletes the lease of ${task}, which is open`);
      return;
    }
    const is = read(after.body);
    this.#leases.set(task, is);
    if (this.#archived.has(task)) this.revivals++;
    const ageMs = before === null ? 0 : after.atMs - before.atMs;
    const problem = this.#transition(by, was, is, ageMs);
    if (problem !== null) {
      const said = (l: Lease | null): string =>
        l === null ? 'nothing' : `${l.state} ${l.fencingToken} ${l.holder ?? ''}`;
      throw unsafe(`${by} changes ${task} from ${said(was)} to ${said(is)} after ${ageMs} ms: ${problem}`);
    }
    // A late cancellation of an archived task has no effect, and nodes delete its lease.
    if (by === 'cli' && was === null && this.completed.has(task)) return;
    const known = this.#fences.get(task) ?? 0;
    // A late claim of a finished task starts from 1 again, but its task never runs.
    if (is.fencingToken < known && !(is.fencingToken === 1 && this.completed.has(task))) {
      throw unsafe(`the fencing token of ${task} decreases from ${known} to ${is.fencingToken}`);
    }
    this.#fences.set(task, Math.max(known, is.fencingToken));
    if (FINAL.has(is.state)) {
      if (this.completed.has(task)) throw unsafe(`${by} ends ${task} a second time, as ${is.state}`);
      if (is.state === 'done' && !this.#finished.has(`${task}/${is.fencingToken}`)) {
        throw unsafe(`${by} calls ${task} done, although its program only saved its state`);
      }
      if (is.output !== undefined && !this.#world.s3.objects.has(`${outputPrefix(is, is.output.fencingToken)}model`)) {
        throw unsafe(`${by} calls ${task} done before its output is in the bucket`);
      }
      if (is.state === 'failed' && !this.#mayFail(is)) throw unsafe(`${by} fails ${task}, whose program is sound`);
      this.completed.set(task, is);
    }
    this.#world.tasks.onLease(is);
    if (was === null) this.#checkThrottle(is);
    if (is.checkpoint !== null && is.checkpoint.manifest !== was?.checkpoint?.manifest) {
      const steps = restoredSteps(this.#world.s3, is.checkpoint);
      if (typeof steps === 'string')
        throw unsafe(`${by} commits a checkpoint of ${task} that is inconsistent: ${steps}`);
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
    return ageMs > this.#world.setup.leaseMs ? null : 'the lease has not expired';
  }

  /** The checkpoint in a lease must stay complete while the task may need it. */
  #whole(by: string, key: string): void {
    const task = key.split('/')[2] ?? '';
    const checkpoint = this.completed.has(task) ? null : (this.#leases.get(task)?.checkpoint ?? null);
    const steps = checkpoint === null ? 0 : restoredSteps(this.#world.s3, checkpoint);
    if (typeof steps === 'string')
      throw unsafe(`${by} deletes or replaces files that the checkpoint of ${task} needs: ${steps}`);
  }

  onTorn(instanceId: string, task: string, why: string): void {
    // A node that no longer holds the task may read files during their deletion. This does no harm.
    if (this.#leases.get(task)?.holder !== instanceId) return;
    throw unsafe(`${instanceId} restores an inconsistent checkpoint of ${task}: ${why}`);
  }

  /** Each task whose lease is gone has a record that agrees with that lease. */
  checkJournals(): void {
    const { s3 } = this.#world;
    const journal = new Map<string, Lease>();
    for (const key of s3.under(ENDED)) {
      for (const line of (s3.objects.get(key)?.body ?? '').trim().split('\n')) {
        const parsed = parseRecordLine(line);
        if (!parsed.ok) throw unsafe(`cannot read a line of a journal: ${parsed.error}`);
        journal.set(taskKey(parsed.value.spec), parsed.value.lease);
      }
    }
    for (const [task, lease] of this.completed) {
      if (!this.#archived.has(task)) continue;
      const said = journal.get(task);
      if (said === undefined) throw unsafe(`${task} is in no journal`);
      if (said.state !== lease.state || said.fencingToken !== lease.fencingToken || said.nonce !== lease.nonce) {
        throw unsafe(
          `the journal calls ${task} ${said.state} ${said.fencingToken}, its lease ${lease.state} ${lease.fencingToken}`,
        );
      }
    }
  }
}
