/** What the one node of the local cluster gets from this machine. */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { availableParallelism, totalmem } from 'node:os';
import { delimiter, isAbsolute, join } from 'node:path';
import { sum } from '@synkti/core/sum';
import { shellWord } from '@synkti/core/text/split-command';
import { MIB } from '@synkti/core/units';
import { visibleGpus } from './gpus.ts';
import type { Interpreter } from './place.ts';

export interface LocalNode {
  readonly instanceType: string;
  readonly maxTasks: number;
  readonly memoryMiB: number;
  readonly gpuMemoryMiB: number;
}

/** The rest is for the user's other programs. */
const MEMORY_SHARE = 0.85;
const MAX_TASKS = 256;

/** @param env has the user's selection of GPUs */
export function localNode(cores = availableParallelism(), env: NodeJS.ProcessEnv = process.env): LocalNode {
  const gpusMiB = visibleGpus(env).map(({ memoryMiB }) => memoryMiB);
  const bytes = Math.min(totalmem(), process.constrainedMemory() || totalmem());
  return {
    // The names of sizes count vCPUs in fours.
    instanceType: `local.${cores <= 2 ? '' : cores <= 4 ? 'x' : `${Math.ceil(cores / 4)}x`}large`,
    maxTasks: Math.min(MAX_TASKS, Math.max(4, cores)),
    memoryMiB: Math.floor((MEMORY_SHARE * bytes) / MIB),
    gpuMemoryMiB: sum(gpusMiB),
  };
}

/**
 * Returns a PATH that starts with this Python. It lacks the caller's virtual environment, whose commands would otherwise
 * reach the tasks of all later projects.
 */
export function pathWith(python: Interpreter | null, folder: string, path = ''): string {
  const kept = path.split(delimiter).filter((one) => isAbsolute(one) && !existsSync(join(one, '..', 'pyvenv.cfg')));
  if (python === null) return kept.join(delimiter);
  mkdirSync(folder, { recursive: true });
  // Some builds of Python do not find their library if a virtual environment was made through a link to them.
  for (const name of ['python', 'python3', `python${python.version}`]) {
    writeFileSync(join(folder, name), `#!/bin/sh\nexec ${shellWord(python.path)} "$@"\n`, { mode: 0o755 });
  }
  return [folder, ...kept].join(delimiter);
}
