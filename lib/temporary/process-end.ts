/**
 * Deletes temporary clusters when the process exits. SIGINT, SIGTERM, and the normal exit (`beforeExit`) delete all
 * clusters first. A second signal exits immediately, and CloudFormation continues the deletions that have started.
 * After `process.exit`, an uncaught exception, SIGKILL, or a power failure, the cluster deletes itself when its lease
 * expires.
 */

import { messageOf } from '@synkti/core/text/error-message';

export interface Held {
  deleteCluster(): Promise<void>;
  readonly say: (line: string) => void;
}

const SIGNALS = ['SIGINT', 'SIGTERM'] as const;
type Signal = (typeof SIGNALS)[number];

/** Each process needs one. Tests create their own. */
export function exitHandlers(): (one: Held) => () => void {
  const held = new Set<Held>();
  let ending = false;

  /** Returns a function that cancels the registration. */
  function deleteOnExit(one: Held): () => void {
    if (held.size === 0) listen();
    held.add(one);
    return () => {
      if (held.delete(one) && held.size === 0 && !ending) ignore();
    };
  }

  function listen(): void {
    for (const signal of SIGNALS) process.on(signal, onSignal);
    process.on('beforeExit', onEnd);
  }

  function ignore(): void {
    for (const signal of SIGNALS) process.off(signal, onSignal);
    process.off('beforeExit', onEnd);
  }

  function onSignal(signal: Signal): void {
    if (ending) {
      raiseAgain(signal);
      return;
    }
    ending = true;
    for (const { say } of held)
      say(`${signal}: deleting the cluster; press Ctrl-C or send ${signal} again to exit without waiting`);
    void deleteAll().then(() => raiseAgain(signal));
  }

  function onEnd(): void {
    if (ending) return;
    ending = true;
    void deleteAll().then(() => {
      ending = false;
      ignore();
    });
  }

  async function deleteAll(): Promise<void> {
    const ends = [...held].map(async (one) => {
      try {
        await one.deleteCluster();
      } catch (error) {
        // Always emit a warning, because remaining resources cost money and the caller may not log the progress.
        process.emitWarning(messageOf(error), 'SynktiWarning');
      } finally {
        held.delete(one);
      }
    });
    await Promise.all(ends);
  }

  /**
   * Exits with the signal, unless the program has its own listener. That listener received the signal and decides when
   * to exit.
   */
  function raiseAgain(signal: Signal): void {
    ending = false;
    held.clear();
    ignore();
    if (process.listenerCount(signal) === 0) process.kill(process.pid, signal);
  }

  return deleteOnExit;
}

/** Deletes a cluster when the process exits. Returns a function that cancels this. */
export const deleteOnExit = exitHandlers();
