import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import type { ContainerEngine } from '../emulator/parts.js';

/** Label of the containers of agents that share an engine. */
const OWNER_LABEL = 'synkti.owner';

/**
 * The Docker engine of this computer, as the `docker` command finds it: from DOCKER_HOST, or the current context.
 * Undefined: there is none, or it runs on another computer.
 */
export function findEngine(): ContainerEngine | undefined {
  const { stdout } = spawnSync('docker', ['context', 'inspect', '--format', '{{.Endpoints.docker.Host}}'], {
    encoding: 'utf8',
  });
  const socket = /^unix:\/\/(\/.+)$/.exec((stdout ?? '').trim())?.[1];
  return socket !== undefined && existsSync(socket) ? { socket, label: OWNER_LABEL } : undefined;
}
