/** What commands and the process of the local cluster share: its name, its files, and the messages on its socket. */
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { UserSettings } from './settings.ts';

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

/** What a node takes from the command that starts it. */
export interface NodeSetup {
  readonly python: Interpreter | null;
  readonly settings: UserSettings;
}

/** This variable has the setup as JSON. Other users could read an argument. */
export const SETUP_VARIABLE = 'SYNKTI_LOCAL_SETUP';

export interface RunningCluster {
  readonly type: 'running';
  readonly endpoint: string;
  readonly release: string;
  /** Null: the command that started the cluster had no Python. */
  readonly python: Interpreter | null;
  /** True if tasks are open, or if another command is connected. */
  readonly isBusy: boolean;
  readonly hasOpenTasks?: boolean;
  readonly settings?: UserSettings;
  /** The folder with the node's disk. */
  readonly scratch?: string;
  /** The command that has started the cluster shows these. */
  readonly notes?: readonly string[];
}

/**
 * The first line of JSON that each connection receives. The cluster does not end by itself while a connection is open, and
 * it closes them only as its process ends.
 */
export type Greeting = RunningCluster | { readonly type: 'failed'; readonly message: string };

export const STOP = 'stop\n';
/** The cluster answers with an empty line if it is in use. */
export const STOP_IF_IDLE = 'idle\n';
