import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { connect } from 'node:net';
import { basename } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import type { Leftovers } from '@synkti/client/checks';
import { MIB } from '@synkti/core/units';
import { type AwsEmulator, type ContainerEngine, containersOf } from '@synkti/emulator';
import { processesOf } from '../service/fixed-port.ts';

/** Measure rarely, because reading the memory of every process takes time. */
const SAMPLE_MS = 5_000;

/** Measures the memory of all processes and the pauses of the rehearsal's event loop. */
export class UsageWatch {
  readonly #cloud: AwsEmulator;
  readonly #delay = monitorEventLoopDelay({ resolution: 5 });
  #timer: NodeJS.Timeout | null = null;
  #most = 0;
  #mostOfNode = 0;

  constructor(cloud: AwsEmulator) {
    this.#cloud = cloud;
    this.#delay.enable();
    const sample = (): void => {
      this.#timer = setTimeout(() => void this.#sample().then(sample, sample), SAMPLE_MS);
    };
    sample();
  }

  stop(): { memoryMiB: number | null; agentMemoryMiB: number | null; pauseP99Ms: number; pauseMaxMs: number } {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#delay.disable();
    const ms = (ns: number): number => (Number.isFinite(ns) ? Math.round(ns / 1e5) / 10 : 0);
    const known = this.#most > 0;
    return {
      memoryMiB: known ? Math.round(this.#most / MIB) : null,
      agentMemoryMiB: known ? Math.round(this.#mostOfNode / MIB) : null,
      pauseP99Ms: ms(this.#delay.percentile(99)),
      pauseMaxMs: ms(this.#delay.max),
    };
  }

  async #sample(): Promise<void> {
    let sum = 0;
    for (const { instanceId, pid } of this.#cloud.instances()) {
      if (pid === null) continue;
      const { pssBytes, rssBytes } = await this.#cloud.usage(instanceId);
      const bytes = pssBytes > 0 ? pssBytes : rssBytes;
      sum += bytes;
      this.#mostOfNode = Math.max(this.#mostOfNode, bytes);
    }
    if (sum > 0) this.#most = Math.max(this.#most, sum + process.memoryUsage.rss());
  }
}

/** Finds processes, containers, and files of a run that remain after its end. */
export async function leftoversOf(
  { runDir, endpoint }: Pick<AwsEmulator, 'runDir' | 'endpoint'>,
  filesKept: boolean,
  engine: ContainerEngine | undefined,
): Promise<Leftovers> {
  const run = `${basename(runDir)}-`;
  return {
    processes: processesOf(run).length,
    containers: engine === undefined ? 0 : (await containersOf(engine, run)).length,
    files: !filesKept && existsSync(runDir) ? 1 : 0,
    ports: (await answers(endpoint)) ? 1 : 0,
  };
}

async function answers(endpoint: string): Promise<boolean> {
  const { hostname: host, port } = new URL(endpoint);
  const socket = connect({ host, port: Number(port) });
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(1_000) });
    return true;
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
}
