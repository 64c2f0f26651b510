/** What commands and the process of the local cluster share: its name, its files, and the messages on its socket. */
import { homedir } from 'node:os';
import { join } from 'node:path';

export const LOCAL_CLUSTER = 'local';
/** Tasks store the name of their bucket, so it must never change. */
export const LOCAL_BUCKET = 'synkti-local';
export const LOCAL_REGION = 'us-east-1';

export interface LocalFiles {
  /** Only its owner can enter it, which also protects the socket. */
  readonly folder: string;
  readonly socket: string;
  readonly log: string;
  /** The tasks, with their results, logs, and checkpoints. */
  readonly bucket: string;
  readonly secrets: string;
}

export function localFiles(home = homedir()): LocalFiles {
  const folder = join(home, '.synkti', 'local');
  const at = (name: string): string => join(folder, name);
  return { folder, socket: at('socket'), log: at('log'), bucket: at('bucket'), secrets: at('secrets.json') };
}

export interface Interpreter {
  /** The program itself, and not its link in a virtual environment. */
  readonly path: string;
  /** Such as `3.12`. */
  readonly version: string;
}

export interface RunningCluster {
  readonly type: 'running';
  readonly endpoint: string;
  readonly release: string;
  /** Null: the command that started the cluster had no Python. */
  readonly python: Interpreter | null;
  /** True if tasks are open, or if another command is connected. */
  readonly isBusy: boolean;
}

/**
 * The one line of JSON that each connection receives. The cluster does not end by itself while a connection is open, and
 * it closes them only as its process ends.
 */
export type Greeting = RunningCluster | { readonly type: 'failed'; readonly message: string };

/** The only message to the cluster. */
export const STOP = 'stop\n';
