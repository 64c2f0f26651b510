/**
 * Saves the state of a workload's role on disk. Containers keep running while the agent restarts, and their environment
 * cannot change, so the next agent must accept the same token on the same ports.
 */
import { randomBytes } from 'node:crypto';
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { isObject, jsonIn } from '@synkti/core/text/json';

export interface RoleCredentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken: string;
  /** The wall-clock time at which the agent requested the credentials, which starts their lifetime. */
  readonly receivedMs: number;
  readonly expiresMs: number;
}

export interface SavedRole {
  readonly roleArn: string;
  /** The secret with which the workload authenticates. It is also valid as one label of a host name. */
  readonly token: string;
  /** The port of each listener, under its purpose: `host`, `bridge`, or `emulator`. */
  readonly ports: Readonly<Record<string, number>>;
  /** The latest credentials, so that a restarted agent does not have to wait for STS. */
  readonly credentials: RoleCredentials | null;
}

/**
 * Returns the saved state, or a fresh one with a new token if the file is missing, damaged, or belongs to another role.
 */
export function loadRole(path: string, roleArn: string): SavedRole {
  const stored = jsonIn(readOrEmpty(path));
  if (isObject(stored) && stored.roleArn === roleArn && typeof stored.token === 'string' && isObject(stored.ports)) {
    return stored as unknown as SavedRole;
  }
  return { roleArn, token: randomBytes(24).toString('hex'), ports: {}, credentials: null };
}

/** Replaces the file atomically. Only the agent's user can read it. */
export function saveRole(path: string, role: SavedRole): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  writeFileSync(`${path}.new`, JSON.stringify(role), { mode: 0o600 });
  renameSync(`${path}.new`, path);
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
