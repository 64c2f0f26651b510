/** Finds the settings that a cluster cannot meet, by checking a small task that has only that setting. */
import { type Room, whyUnfit } from '@synkti/aws/tasks/room';
import type { Spec } from '@synkti/core/spec/spec';
import { taskFrom } from '@synkti/core/tasks/queue/submission';
import { wallMs } from '@synkti/core/time';
import { createPacker } from '../../tasks/upload/workdir.ts';
import type { Setting } from './keys.ts';

/**
 * The options that may be skipped. A program does the same work without them, which is not true of its data or its
 * image.
 */
const SKIPPABLE_OPTIONS = ['cpus', 'memory', 'gpus', 'gpuMemory', 'disk', 'suspend'];

/**
 * True if the setting may be skipped, and the cluster cannot meet it. Returns false for an invalid value, which the
 * plan then reports.
 */
export function isUnmet(option: string, setting: Setting, spec: Spec, room: Room): boolean {
  if (!SKIPPABLE_OPTIONS.includes(option)) return false;
  const context = {
    wallMs: wallMs(Date.now()),
    newId: () => 'trial',
    variable: () => undefined,
    pack: createPacker().pack,
  };
  const task = taskFrom({ command: ['true'], memory: '128MiB', [option]: setting }, option, context);
  return task.ok && whyUnfit(task.value, spec, room) !== null;
}
