/**
 * Pulls the Docker images that tasks need, and evicts the least recently used ones when Docker's disk runs low.
 *
 * Only images that this node pulled for tasks are ever evicted, because a rehearsal shares Docker with the developer's
 * own images. The list of pulled images is kept in a file, so that it survives a restart of the agent.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { failure } from '@synkti/core/result';
import { MINUTE_MS } from '@synkti/core/units';
import type { DockerEngine } from '../../drivers/docker-engine.ts';
import { isLowOnSpace, readDiskSpace } from '../files/disk-space.ts';
import { startFailure } from '../program/container.ts';
import type { StartResult } from '../program/program.ts';

interface TaskImagesOptions {
  readonly stateDir: string;
  readonly engine: () => DockerEngine;
  /** Returns true if one of the cluster's services needs the image. */
  readonly isNeeded: (image: string) => boolean;
  readonly onEvicted: (image: string) => void;
  /** Lets tests replace the measurement of the disk. */
  readonly space?: typeof readDiskSpace;
}

const PULL_TIMEOUT_MS = 30 * MINUTE_MS;

export type TaskImages = ReturnType<typeof createTaskImages>;

/**
 * Creates the manager of the tasks' Docker images, which pulls them on demand, and evicts only those that it has
 * pulled.
 */
export function createTaskImages(options: TaskImagesOptions) {
  const { isNeeded, onEvicted, space = readDiskSpace } = options;
  const listPath = join(options.stateDir, 'task-images.json');
  /** The images that were pulled for tasks, the least recently used first. */
  const pulledImages = new Set(readImageList(listPath));
  /** Holds one entry for each container that is being created. Once a container exists, Docker protects its image. */
  const startingImages: string[] = [];
  const pendingEvictions = new Map<string, Promise<unknown>>();

  function saveImageList(): void {
    try {
      writeFileSync(listPath, JSON.stringify([...pulledImages]));
    } catch {
      // The disk may be full. An outdated list matters only after a restart of the agent.
    }
  }

  /** Tries to make room for this many bytes by evicting unused images. */
  async function freeUpSpace(bytes: number): Promise<void> {
    if (pulledImages.size === 0) return;
    const engine = options.engine();
    if (!(await engine.connect()).ok) return;
    const dockerFolder = await engine.dataFolder();
    if (!dockerFolder.ok) return;
    for (const image of [...pulledImages]) {
      // Docker's folder may be on another machine, where the agent cannot measure it.
      const disk = await space(dockerFolder.value).catch(() => null);
      if (disk === null || !isLowOnSpace(disk, bytes)) return;
      if (startingImages.includes(image) || pendingEvictions.has(image) || isNeeded(image)) continue;
      const eviction = engine.removeImage(image);
      pendingEvictions.set(image, eviction);
      const removed = await eviction;
      pendingEvictions.delete(image);
      if (!removed.ok) continue;
      pulledImages.delete(image);
      saveImageList();
      onEvicted(image);
    }
  }

  /** Pulls a tag again. If the tag has moved, the old image stays in the list under its ID, so that it can be evicted. */
  async function refresh(
    engine: DockerEngine,
    image: string,
    signal: AbortSignal,
    onFailed: (problem: string) => void,
  ) {
    const before = await engine.identifyImage(image);
    await freeUpSpace(0);
    const pulled = await engine.pull(image, PULL_TIMEOUT_MS, signal);
    if (!pulled.ok) return onFailed(pulled.error.message);
    const after = await engine.identifyImage(image);
    if (before.ok && after.ok && before.value.id !== after.value.id) pulledImages.add(before.value.id);
  }

  return {
    freeUpSpace,

    /**
     * Returns true if the node has the image. It returns false if Docker does not respond, which a later `use` reports.
     */
    async has(image: string): Promise<boolean> {
      const engine = options.engine();
      const present = (await engine.connect()).ok ? await engine.hasImage(image) : null;
      return present?.ok === true && present.value;
    },

    /**
     * Pulls the image if it is missing, and protects it from eviction while `start` creates a container from it. With
     * `refreshes`, it also pulls a tag again that it has pulled before, and calls that function if this fails.
     */
    async use(
      image: string,
      signal: AbortSignal,
      start: (engine: DockerEngine) => Promise<StartResult>,
      refreshes?: (problem: string) => void,
    ): Promise<StartResult> {
      startingImages.push(image);
      try {
        await pendingEvictions.get(image);
        const engine = options.engine();
        const connected = await engine.connect();
        if (!connected.ok) return startFailure(connected.error);
        const present = await engine.hasImage(image);
        if (!present.ok) return startFailure(present.error);
        const needsPull = !present.value;
        if (needsPull) {
          await freeUpSpace(0);
          const pulled = await engine.pull(image, PULL_TIMEOUT_MS, signal);
          // Even a full disk is not blamed on the node here, because the image may simply be too large.
          if (!pulled.ok) return failure({ reason: pulled.error.message, isNodeProblem: false });
        } else if (refreshes !== undefined && pulledImages.has(image)) await refresh(engine, image, signal, refreshes);
        // Deleting and adding the image moves it to the end of the eviction order.
        const wasListed = pulledImages.delete(image);
        if (wasListed || needsPull) {
          pulledImages.add(image);
          saveImageList();
        }
        return await start(engine);
      } finally {
        startingImages.splice(startingImages.indexOf(image), 1);
      }
    },
  };
}

function readImageList(path: string): readonly string[] {
  try {
    return JSON.parse(readFileSync(path, 'utf8')) as string[];
  } catch {
    return [];
  }
}
