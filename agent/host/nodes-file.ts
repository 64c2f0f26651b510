/** Maintains the file that `SYNKTI_NODES_FILE` names, from which workloads learn the addresses of the other nodes. */
import { chmodSync, mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { NodeList } from '@synkti/core/node/peers/node-list';
import { messageOf } from '@synkti/core/text/error-message';
import type { Log } from '../base/log.ts';

/** The file has its own folder, because a container only sees a replaced file if it mounts the folder around it. */
export const nodesFilePath = (stateDir: string): string => join(stateDir, 'nodes', 'nodes.json');

/** How often the list is compared with the file. A lower value costs CPU time in large clusters. */
const REFRESH_MS = 500;

/**
 * Returns the address on which a node's processes listen. On AWS, that is the node's private IP address. In a
 * rehearsal, nodes listen in another loopback /16 than their private addresses, so the first two octets are replaced.
 * @param bindAddress this agent's own bind address, which shows whether there is such a block
 */
export function listeningAddress(privateIp: string, bindAddress: string): string {
  // All nodes share this address if the system has no others.
  if (bindAddress === '127.0.0.1' && privateIp.startsWith('127.')) return bindAddress;
  const loopbackPrefix = /^127\.\d+\./;
  const bindPrefix = loopbackPrefix.exec(bindAddress)?.[0];
  return bindPrefix === undefined ? privateIp : privateIp.replace(loopbackPrefix, bindPrefix);
}

/**
 * Writes the file now, and again whenever the list changes, until shutdown. Returns a function that updates the file
 * at once, without waiting for the next check.
 */
export function maintainNodesFile(
  path: string,
  listNodes: () => NodeList,
  log: Log['write'],
  shutdown: AbortSignal,
): () => void {
  let writtenText: string | null = null;
  /** Only the first failure in a row is logged. */
  let isFailing = false;

  function refresh(): void {
    const text = `${JSON.stringify(listNodes(), null, 2)}\n`;
    if (text === writtenText) return;
    try {
      replaceFile(path, text);
      writtenText = text;
      isFailing = false;
    } catch (error) {
      if (!isFailing) log('warn', 'nodes-file-not-written', { path, why: messageOf(error) });
      isFailing = true;
    }
  }

  refresh();
  const timer = setInterval(refresh, REFRESH_MS).unref();
  shutdown.addEventListener('abort', () => clearInterval(timer), { once: true });
  return refresh;
}

/**
 * Replaces the file atomically. The modes are explicit, so that other users can read it whatever the agent's umask is.
 */
function replaceFile(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  chmodSync(dirname(path), 0o755);
  writeFileSync(`${path}.new`, text);
  chmodSync(`${path}.new`, 0o644);
  renameSync(`${path}.new`, path);
}
