/**
 * The network that a workload shares with its sidecars. It belongs to a pause container that does nothing but sleep, as
 * in an ECS task. Each of the other containers can therefore exit and restart while the rest keep their connections.
 *
 * The pause container needs no registry. Its image is empty, and it runs the node's own `sleep` through read-only
 * mounts.
 */
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { failure, type Result, success } from '@synkti/core/result';
import type { ContainerWorkload } from '@synkti/core/spec/spec';
import { SECOND_MS } from '@synkti/core/units';
import { serialQueue } from '../base/serial-queue.ts';
import type { Access } from '../roles/access.ts';
import type { ContainerNetwork } from './container.ts';
import { LABEL, type NetworkConfig, networkConfig, withLabels } from './container-config.ts';
import { adoptContainer, removeContainer } from './container-lifecycle.ts';
import type { Container } from './docker-containers.ts';
import type { DockerEngine } from './docker-engine.ts';
import { hostConfig } from './docker-host-config.ts';
import type { DriverContext } from './driver.ts';

const PAUSE_IMAGE = 'synkti-pause';
/** The node's folders that contain `sleep` and its libraries. */
const PROGRAM_FOLDERS = ['/bin', '/usr', '/lib', '/lib64'];
const NOBODY = '65534:65534';
/** The delay before watching the pause container again if Docker does not respond. */
const RETRY_DELAY_MS = SECOND_MS;

export function createSharedNetwork(workload: ContainerWorkload, context: DriverContext, engine: DockerEngine) {
  // The underscore makes sure that no sidecar can have the same name.
  const name = `${workload.name}._pause`;
  /** The ID of the running pause container, or null if there is none. */
  let currentId: string | null = null;
  let publishedPorts: Container['ports'] = {};
  /** Serializes the joins. The containers join at the same time, and must all end up in the same network. */
  const enqueue = serialQueue();

  /** Returns the ID of a running pause container, and starts one if necessary. */
  async function ensurePauseContainer(access: Access): Promise<Result<string>> {
    const config = withLabels(name, pauseContainerConfig(networkConfig(workload, context, access)));
    const adopted = await adoptContainer(engine, config);
    if (!adopted.ok) return adopted;
    // A stopped pause container is replaced rather than restarted. Either way its network is new, but only a new ID
    // changes the configuration of the other containers, so that their drivers replace them too.
    if (adopted.value?.running === true) return success(adopted.value.id);
    const hasImage = await engine.hasImage(PAUSE_IMAGE);
    const imageReady = hasImage.ok && !hasImage.value ? await engine.createEmptyImage(PAUSE_IMAGE) : hasImage;
    if (!imageReady.ok) return failure(imageReady.error.message);
    const created = await engine.create(`synkti-${name}`, config);
    if (!created.ok) return failure(created.error.message);
    const started = await engine.start(created.value);
    return started.ok ? created : failure(started.error.message);
  }

  /** Makes this the current pause container until it exits or is replaced. */
  async function watchPauseContainer(id: string): Promise<void> {
    currentId = id;
    while (currentId === id) {
      await engine.wait(id);
      const inspected = await engine.inspect(id);
      if (inspected.ok && inspected.value?.running !== true) break;
      await sleep(RETRY_DELAY_MS, null, { ref: false });
    }
    if (currentId === id) currentId = null;
  }

  async function joinNow(access: Access): Promise<Result<ContainerNetwork>> {
    const pauseContainer = await ensurePauseContainer(access);
    if (!pauseContainer.ok) return pauseContainer;
    const id = pauseContainer.value;
    const inspected = await engine.inspect(id);
    if (!inspected.ok) return failure(inspected.error.message);
    publishedPorts = inspected.value?.ports ?? {};
    if (id !== currentId) void watchPauseContainer(id);
    return success({ config: { HostConfig: { NetworkMode: `container:${id}` } }, isLost: () => currentId !== id });
  }

  return {
    /** Returns the settings with which a container joins the network. The first call creates the network. */
    join: (access: Access): Promise<Result<ContainerNetwork>> => enqueue(() => joinNow(access)),
    /** Returns the port on the node at which a TCP port in the network is published. */
    nodePort: (port: number): number | undefined => publishedPorts[`${port}/tcp`],
    /** Removes the pause container. Call it after all other containers have stopped. */
    async remove(): Promise<void> {
      const found = await engine.find(`${LABEL.workload}=${name}`);
      const ids = found.ok ? found.value : [currentId ?? []].flat();
      currentId = null;
      for (const id of ids) await removeContainer(engine, id, workload.name, context);
    },
  };
}

function pauseContainerConfig(network: NetworkConfig) {
  const mounts = PROGRAM_FOLDERS.filter(existsSync).map((path) => ({ source: path, target: path, readOnly: true }));
  return {
    ...network,
    Image: PAUSE_IMAGE,
    Entrypoint: ['/bin/sleep', 'infinity'],
    // `sleep` has no handler for SIGTERM, so Docker would wait for it in vain when it shuts down.
    StopSignal: 'SIGKILL',
    User: NOBODY,
    HostConfig: {
      ...network.HostConfig,
      ...hostConfig({ mounts, gpus: 0 }),
      CapDrop: ['ALL'],
      SecurityOpt: ['no-new-privileges'],
    },
  };
}
