import { spawnSync } from 'node:child_process';
import { accessSync, constants } from 'node:fs';
import type { ContainerEngine } from '@synkti/emulator/parts';

/** Label of the containers of agents that share an engine. */
const OWNER_LABEL = 'synkti.owner';

/**
 * The Docker engine of this computer, as the `docker` command finds it: from DOCKER_HOST, or the current context.
 * Undefined: there is none, this user may not use it, or it runs on another computer.
 */
export function findEngine(): ContainerEngine | undefined {
  const { stdout } = spawnSync('docker', ['context', 'inspect', '--format', '{{.Endpoints.docker.Host}}'], {
    encoding: 'utf8',
  });
  const socket = /^unix:\/\/(\/.+)$/.exec((stdout ?? '').trim())?.[1];
  if (socket === undefined) return undefined;
  try {
    accessSync(socket, constants.W_OK);
    return { socket, label: OWNER_LABEL };
  } catch {
    return undefined;
  }
}
