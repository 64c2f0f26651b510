/** Measures the time that a rehearsal loses because its machine is busy. lag.ts decides what that explains. */
import { readdirSync, readFileSync } from 'node:fs';
import { MACHINE_MARK } from '@synkti/emulator';
import { agentOf, type LagFacts, REHEARSAL, taskOf, type Wait, workloadsOf } from './waits.ts';

const TICK_MS = 100;
const TICKS_PER_SAMPLE = 10;
/** Shorter waits are normal on an idle machine. */
const MIN_WAIT_MS = 50;
/** This bounds the memory of a rehearsal that runs for hours. */
const MAX_WAITS = 200_000;

/** A process of a node. Of an agent, only the main thread counts, because it makes the decisions. */
interface Owner {
  readonly who: string;
  readonly isProgram: boolean;
}

/**
 * The rehearsal's own process holds the emulator, the load balancer, and the clients, and its lag shows in a late timer.
 * For the processes of nodes, Linux counts the time in which each thread was ready but had no processor: the second
 * field of /proc/PID/task/TID/schedstat, in ns (Documentation/scheduler/sched-stats.rst). A thread that sleeps does not
 * wait, so a program that is slow by itself gets no excuse.
 */
export class LagWatch {
  readonly #waits: Wait[] = [];
  readonly #run: string;
  readonly #watchesTasks: boolean;
  readonly #timer: NodeJS.Timeout;
  /** The processes that belong to no node. Reading their environments again would be the main cost of a sample. */
  #strangers = new Set<string>();
  /** The total wait of each thread at the last sample. */
  #waitedMs = new Map<string, number>();
  #seesPrograms = false;
  #ticks = 0;
  #tickMs = Date.now();
  #sampledMs = Date.now();

  /**
   * @param run the ID of the emulator's run
   * @param watchesTasks false for the example tasks, of which there can be hundreds
   */
  constructor(run: string, watchesTasks: boolean) {
    this.#run = run;
    this.#watchesTasks = watchesTasks;
    this.#timer = setInterval(() => this.#tick(), TICK_MS).unref();
    this.#sample();
    // The first sample has the waits since the start of each process.
    this.#waits.length = 0;
  }

  get facts(): LagFacts {
    return { waits: this.#waits, seesPrograms: this.#seesPrograms };
  }

  stop(): LagFacts {
    clearInterval(this.#timer);
    return this.facts;
  }

  #tick(): void {
    const nowMs = Date.now();
    const dueMs = this.#tickMs + TICK_MS;
    this.#add({ who: REHEARSAL, fromMs: dueMs, toMs: nowMs, ms: nowMs - dueMs });
    this.#tickMs = nowMs;
    if (++this.#ticks % TICKS_PER_SAMPLE === 0) this.#sample();
  }

  #sample(): void {
    const [fromMs, toMs] = [this.#sampledMs, Date.now()];
    const strangers = new Set<string>();
    const waitedMs = new Map<string, number>();
    // Threads wait side by side, so a program is as late as its latest thread.
    const longestMs = new Map<string, number>();
    for (const pid of namesIn('/proc').filter((name) => /^\d+$/.test(name))) {
      const owner = this.#strangers.has(pid) ? null : this.#ownerOf(pid);
      if (owner === null) strangers.add(pid);
      if (owner === null || owner === undefined) continue;
      for (const thread of owner.isProgram ? namesIn(`/proc/${pid}/task`) : [pid]) {
        const totalMs = Number(textOf(`/proc/${pid}/task/${thread}/schedstat`).split(' ')[1] ?? 0) / 1e6;
        waitedMs.set(thread, totalMs);
        this.#seesPrograms ||= owner.isProgram && totalMs > 0;
        const ms = totalMs - (this.#waitedMs.get(thread) ?? 0);
        longestMs.set(owner.who, Math.max(ms, longestMs.get(owner.who) ?? 0));
      }
    }
    for (const [who, ms] of longestMs) this.#add({ who, fromMs, toMs, ms: Math.min(Math.round(ms), toMs - fromMs) });
    this.#strangers = strangers;
    this.#waitedMs = waitedMs;
    this.#sampledMs = toMs;
  }

  /** Returns null for a process that is not watched, and undefined for a new one that has no environment yet. */
  #ownerOf(pid: string): Owner | null | undefined {
    const environment = textOf(`/proc/${pid}/environ`);
    if (environment === '') return undefined;
    const variable = (name: string): string | undefined =>
      new RegExp(`(?:^|\0)${name}=([^\0]+)`).exec(environment)?.[1];
    const [run, instanceId] = variable(MACHINE_MARK)?.split('/') ?? [];
    if (instanceId === undefined || run === undefined || !run.startsWith(this.#run)) return null;
    const task = variable('SYNKTI_TASK_ID');
    if (task !== undefined) return this.#watchesTasks ? { who: taskOf(task, instanceId), isProgram: true } : null;
    if (variable('SYNKTI_INSTANCE_ID') !== undefined) return { who: workloadsOf(instanceId), isProgram: true };
    return { who: agentOf(instanceId), isProgram: false };
  }

  #add(wait: Wait): void {
    if (wait.ms >= MIN_WAIT_MS && this.#waits.length < MAX_WAITS) this.#waits.push(wait);
  }
}

/** A process can end at any time, and other systems have no /proc. */
function textOf(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    return '';
  }
}

function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory);
  } catch {
    return [];
  }
}
