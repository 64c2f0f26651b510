import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type AwsEmulator, findProcesses, RUN_MARKER, signal } from '@synkti/emulator';
import type { Pause } from './facts.ts';

/** Search twice, because a process can start another one during the search. */
const ROUNDS = 5;

/** Suspends nodes with all of their processes, as a hypervisor can do, and resumes them later. */
export class Pauses {
  readonly pauses: (Omit<Pause, 'toMs'> & { toMs: number | null })[] = [];
  readonly #cloud: AwsEmulator;
  readonly #timers = new Set<NodeJS.Timeout>();

  constructor(cloud: AwsEmulator) {
    this.#cloud = cloud;
  }

  get busy(): boolean {
    return this.#timers.size > 0;
  }

  async pause(instanceId: string, lastsMs: number, onEnd: () => void): Promise<void> {
    const pause = { instanceId, fromMs: Date.now(), toMs: null as number | null };
    this.pauses.push(pause);
    const timer = setTimeout(async () => {
      const pids = await this.#processes(instanceId);
      for (const pid of pids) signal(pid, 'SIGCONT');
      this.#timers.delete(timer);
      // Otherwise, the node no longer exists.
      if (pids.length === 0) return;
      pause.toMs = Date.now();
      onEnd();
    }, lastsMs);
    this.#timers.add(timer);
    let stopped = 0;
    for (let round = 0; round < ROUNDS; round++) {
      const pids = await this.#processes(instanceId);
      for (const pid of pids) signal(pid, 'SIGSTOP');
      if (pids.length === stopped) break;
      stopped = pids.length;
    }
  }

  /** Suspended processes end with their node, so there is nothing to resume. */
  stop(): void {
    for (const timer of this.#timers) clearTimeout(timer);
    this.#timers.clear();
  }

  async #processes(instanceId: string): Promise<number[]> {
    const pid = this.#cloud.instances().find((one) => one.instanceId === instanceId)?.pid ?? null;
    const runId = readFileSync(join(this.#cloud.runDir, RUN_MARKER), 'utf8').trim();
    // Containers have this variable, too.
    const environment = `SYNKTI_CONTAINER_OWNER=${runId}/${instanceId}`;
    return findProcesses(environment, pid === null ? [] : [pid]);
  }
}
