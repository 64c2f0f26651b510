/** Shares one session among the requests of a Python program, and one reading of the queue among all that wait. */

import type { Snapshot } from '@synkti/aws/tasks/reader';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { type Cluster, type ClusterAccess, openCluster, openSession, type Session } from '@synkti/client';
import type { LocalOptions } from '@synkti/client/local';
import type { Advice } from '@synkti/client/terminal';
import { SECOND_MS } from '@synkti/core/units';
import type { TaskQueue } from '@synkti/jobs';
import { readCurrentWaitReason } from '@synkti/jobs/reports';
import { type IdleReporter, idleReporter } from '../tasks/idle-warnings.ts';
import { type WaitReporter, waitReporter } from '../tasks/wait-reasons.ts';

export interface Target {
  readonly access: ClusterAccess;
  /** The variables that select a cluster, as they were when the program named it. */
  readonly variables: NodeJS.ProcessEnv;
  readonly python: string;
}

export interface ClusterConnection {
  readonly target: Target;
  readonly session: Session;
  readonly cluster: Cluster;
  readonly store: QueueStore;
  /** Returns a queue with a reader of its own, because one reader cannot serve two requests at once. */
  queue(): Promise<TaskQueue>;
  read(names: readonly string[]): Promise<Snapshot>;
  readonly whyWaiting: WaitReporter;
  readonly reportIdle: IdleReporter;
}

/** What a method gets besides its parameters. */
export interface Context extends ClusterConnection {
  /** It aborts at Ctrl-C, and at the program's end. */
  readonly signal: AbortSignal;
  note(text: string): void;
  advise(advice: readonly Advice[]): void;
  suggest(text: string): string;
}

interface Shared {
  readonly place: Promise<ClusterConnection>;
  readonly submits: boolean;
  users: number;
  timer?: NodeJS.Timeout;
}

/** An open session would keep the local cluster alive for as long as a notebook is open. */
const IDLE_MS = 20 * SECOND_MS;
const sessions = new Map<string, Shared>();

export async function withConnection<T>(
  target: Target,
  options: LocalOptions,
  work: (connection: ClusterConnection) => Promise<T>,
): Promise<T> {
  const key = JSON.stringify(target);
  const submits = options.submits === true || target.access.local !== true;
  const forget = (one: Shared): void => {
    if (sessions.get(key) === one) sessions.delete(key);
    if (one.users === 0) one.place.then(({ session }) => session.close()).catch(() => {});
  };
  const earlier = sessions.get(key);
  if (submits && earlier?.submits === false) forget(earlier);
  const shared = sessions.get(key) ?? { place: open(target, options), submits, users: 0 };
  sessions.set(key, shared);
  shared.users++;
  clearTimeout(shared.timer);
  try {
    const connection = await shared.place;
    if (connection.session.local?.isOpen() !== false) {
      return await work(connection).catch((error: unknown) => Promise.reject(connection.session.explain(error)));
    }
    forget(shared);
    return await withConnection(target, options, work);
  } catch (error) {
    // The next request reads the credentials and the spec again, which the user may have corrected by then.
    forget(shared);
    throw error;
  } finally {
    if (--shared.users === 0)
      shared.timer = setTimeout(() => forget(shared), sessions.get(key) === shared ? IDLE_MS : 0);
  }
}

async function open(target: Target, options: LocalOptions): Promise<ClusterConnection> {
  const { access, variables, python } = target;
  const { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN } = process.env;
  const env = { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN, ...variables };
  const session = await openSession(access, env, { ...options, python, byProgram: true });
  try {
    const named = variables.SYNKTI_CLUSTER ? { cluster: variables.SYNKTI_CLUSTER, ...access } : access;
    const cluster = await openCluster(named, session, { needsSize: false });
    const queue = async (): Promise<TaskQueue> => ({ cluster: cluster.name, ...(await cluster.tasks()) });
    const { store, reader } = await queue();
    const whyWaiting = waitReporter(async (task) => readCurrentWaitReason(session, await queue(), task));
    const read = coalesced((names) => reader.read(names));
    return { target, session, cluster, store, queue, whyWaiting, reportIdle: idleReporter(store), read };
  } catch (error) {
    session.close();
    throw session.explain(error);
  }
}

/** The calls that come during a reading share the next one. So each gets a state that is at least as new as itself. */
export function coalesced<T>(read: (names: readonly string[]) => Promise<T>): (names: readonly string[]) => Promise<T> {
  const wanted = new Set<string>();
  let last: Promise<unknown> = Promise.resolve();
  let next: Promise<T> | null = null;
  return (names) => {
    for (const name of names) wanted.add(name);
    next ??= last.then(() => {
      const all = [...wanted];
      wanted.clear();
      next = null;
      return read(all);
    });
    last = next.catch(() => {});
    return next;
  };
}
