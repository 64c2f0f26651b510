/** Handles Ctrl-C, SIGTERM, and a closed output in one place, and signals them through an AbortSignal. */
import { setMaxListeners } from 'node:events';
import { writeError } from './terminal.ts';

interface Stopper {
  readonly signal: AbortSignal;
  /** The uncaught error that caused the end, if any. */
  readonly crash: () => unknown;
  /** Resolves when the program should stop. */
  wait(): Promise<void>;
  release(): void;
}

interface SignalWords {
  /** Printed to stderr at the first signal. */
  readonly first?: string;
  /** Printed to stderr at the second signal, which stops the process immediately. */
  readonly second?: string;
}

/** npx and npm forward a Ctrl-C that the program also receives itself, so ignore a second one within this time. */
const SAME_MS = 500;

/**
 * The first signal starts an orderly stop. The second one ends this process immediately. Then the emulator's reaper,
 * which is a separate process, stops all remaining processes.
 */
export function onSignals(words: SignalWords = {}): Stopper {
  const controller = new AbortController();
  // Each request that is in progress listens to the signal.
  setMaxListeners(0, controller.signal);
  let crash: unknown = null;
  const names = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
  const say = (text: string | undefined): void => {
    if (text !== undefined) writeError(`synkti: ${text}\n`);
  };
  /** The first signal, as long as another of its kind counts as the same. */
  let recent: NodeJS.Signals | null = null;
  const forget = (): void => {
    recent = null;
  };
  const handler = (name: NodeJS.Signals): void => {
    if (name === recent) return;
    if (controller.signal.aborted) {
      say(words.second);
      process.exit(130);
    }
    recent = name;
    // A busy process sees the forwarded signal late. It handles waiting signals between a timer and an immediate.
    setTimeout(() => setImmediate(forget), SAME_MS).unref();
    say(words.first);
    controller.abort();
  };
  // After an internal error, stop everything in order before reporting it.
  const crashed = (error: unknown): void => {
    crash ??= error;
    controller.abort();
  };
  process.on('uncaughtException', crashed);
  process.on('unhandledRejection', crashed);
  // The reader has closed the output, as with `| head`.
  const closed = (): void => controller.abort();
  for (const name of names) process.on(name, handler);
  process.stdout.on('error', closed);
  return {
    signal: controller.signal,
    crash: () => crash,
    wait: () =>
      new Promise((resolve) => {
        if (controller.signal.aborted) resolve();
        else controller.signal.addEventListener('abort', () => resolve(), { once: true });
      }),
    release: () => {
      for (const name of names) process.off(name, handler);
      process.stdout.off('error', closed);
      process.off('uncaughtException', crashed);
      process.off('unhandledRejection', crashed);
    },
  };
}

/** Runs work that a signal can stop. If an uncaught error stopped it, throws this error. */
export async function stoppable<T>(work: (signal: AbortSignal) => Promise<T>, words?: SignalWords): Promise<T> {
  const stopper = onSignals(words);
  try {
    const result = await work(stopper.signal);
    if (stopper.crash() !== null) throw stopper.crash();
    return result;
  } finally {
    stopper.release();
  }
}
