/**
 * The steps before and after a service's container runs: adopting an existing container, pulling an image, and removing
 * a container. container.ts puts them in order, and container-stop.ts stops a container.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { FAILED_PULL } from '@synkti/core/cloud/tags';
import { failure, type Result, success } from '@synkti/core/result';
import type { ContainerWorkload } from '@synkti/core/spec/spec';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { nodeMask } from '../base/node-mask.ts';
import { type ContainerConfig, LABEL } from './container-config.ts';
import { withoutStatus } from './docker-call.ts';
import type { Container } from './docker-containers.ts';
import type { DockerEngine } from './docker-engine.ts';
import type { RegistryLogin } from './docker-images.ts';
import type { DriverContext } from './driver.ts';
import { processStat } from './process-group.ts';

/** The number of a workload's existing containers that one adoption inspects at most. */
const MAX_CANDIDATES = 20;
const PULL_TIMEOUT_MS = 30 * MINUTE_MS;
/** How long the removal of a container is retried at least. */
const MIN_REMOVE_MS = 2 * MINUTE_MS;
const REMOVE_RETRY_MS = SECOND_MS;

/**
 * Returns the workload's existing container if it has this configuration, or null if there is none. The container can
 * come from an earlier run or from the previous agent. The workload's other containers are removed.
 */
export async function adoptContainer(
  engine: DockerEngine,
  { Labels }: ContainerConfig,
): Promise<Result<Container | null>> {
  const candidates = await engine.find(`${LABEL.workload}=${Labels[LABEL.workload]}`);
  if (!candidates.ok) return failure(candidates.error.message);
  let adopted: Container | null = null;
  for (const id of candidates.value.slice(0, MAX_CANDIDATES)) {
    const inspected = await engine.inspect(id);
    const container = inspected.ok ? inspected.value : null;
    const isReusable =
      container !== null && container.labels[LABEL.configHash] === Labels[LABEL.configHash] && !isPaused(container);
    if (adopted === null && isReusable) adopted = container;
    else await engine.remove(id);
  }
  return success(adopted);
}

/** If the previous agent died in the middle of a stop, it may have left the container's shell paused by SIGSTOP. */
const isPaused = ({ pid }: Container): boolean => processStat(pid)?.state === 'T';

/**
 * Pulls the image unless the node has it. Every call reads the registry credentials anew, as they can be rotated.
 * @param readLogin for a registry that needs a login although the workload has no credentials
 */
export async function pullImageIfMissing(
  engine: DockerEngine,
  { name, image, credentialsArn }: ContainerWorkload,
  { log, readSecret }: DriverContext,
  signal: AbortSignal,
  readLogin?: () => Promise<Result<RegistryLogin>>,
): Promise<Result<null>> {
  const hasImage = await engine.hasImage(image);
  if (!hasImage.ok) return failure(hasImage.error.message);
  if (hasImage.value) return success(null);
  log('info', 'image-pulling', { workload: name, image });
  if (credentialsArn === undefined) {
    const given = await readLogin?.();
    if (given?.ok === false) return failure(`${FAILED_PULL} ${image}: ${given.error}`);
    return withoutStatus(await engine.pull(image, PULL_TIMEOUT_MS, signal, given?.value));
  }

  const secret = await readSecret(credentialsArn);
  if (!secret.ok) return failure(`${FAILED_PULL} ${image}: ${secret.error}`);
  nodeMask.add(secret.value);
  const login = parseLogin(secret.value);
  if (login === null) {
    return failure(
      `${FAILED_PULL} ${image}: the secret ${credentialsArn} must be JSON with the keys "username" and "password"`,
    );
  }
  return withoutStatus(await engine.pull(image, PULL_TIMEOUT_MS, signal, login));
}

function parseLogin(secret: string): RegistryLogin | null {
  try {
    const { username, password } = JSON.parse(secret) as Record<string, unknown>;
    return typeof username === 'string' && typeof password === 'string' ? { username, password } : null;
  } catch {
    // The parser's error is dropped, because it would quote the secret.
    return null;
  }
}

/**
 * Removes a workload's container, and retries until Docker confirms that. A container keeps running while Docker is
 * down, and a workload must be gone by the time that it is reported as stopped.
 *
 * @param id null if it is unknown. The previous agent may still have left a container.
 * @param mayGiveUp asked after two minutes of attempts, and after each further one
 */
export async function removeContainer(
  engine: DockerEngine,
  id: string | null,
  workloadName: string,
  { log }: DriverContext,
  mayGiveUp = (): boolean => true,
): Promise<void> {
  const untilMs = performance.now() + MIN_REMOVE_MS;
  for (let attempt = 0; performance.now() < untilMs || !mayGiveUp(); attempt++) {
    const found = id === null ? await engine.find(`${LABEL.workload}=${workloadName}`) : success([id]);
    const results = found.ok ? await Promise.all(found.value.map((one) => engine.remove(one))) : [found];
    const [error] = results.flatMap((result) => (result.ok ? [] : result.error));
    if (error === undefined) return;
    if (attempt === 0) log('warn', 'container-not-removed', { workload: workloadName, why: error.message });
    await sleep(REMOVE_RETRY_MS);
  }
}
