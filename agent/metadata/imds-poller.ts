import { pause } from '@synkti/aws/pause';
import { SIGNAL_NAMES, SIGNALS, type Signal } from '@synkti/core/interruption/signals';
import type { MonoMs } from '@synkti/core/time';
import type { Imds } from './imds.ts';

/** A poller waits at most this long for the client's backoff to end before it checks again. */
const MAX_BACKOFF_WAIT_MS = 10_000;
/** The interval for notices in a rehearsal that times them exactly. */
const QUICK_POLL_MS = 100;

/**
 * Polls the instance metadata service (IMDS) for each signal, such as an interruption notice, until shutdown. It passes
 * on every response without interpreting it. core/interruption/signals.ts defines the paths and the poll intervals.
 */
export function pollImds(
  imds: Imds,
  nowMs: () => MonoMs,
  onResponse: (signal: Signal, status: number, body: string) => void,
  shutdown: AbortSignal,
  hasQuickNotices = false,
): void {
  async function poll(signal: Signal): Promise<void> {
    const { imdsPath } = SIGNALS[signal];
    const pollMs = hasQuickNotices && signal === 'interruption' ? QUICK_POLL_MS : SIGNALS[signal].pollMs;
    while (!shutdown.aborted) {
      const startedMs = nowMs();
      // While the client backs off, it would not send the request, so there is nothing to report.
      if (imds.backoffUntilMs <= startedMs) {
        const { status, body } = await imds.get(`meta-data/${imdsPath}`);
        if (shutdown.aborted) return;
        onResponse(signal, status, body);
      }
      const nextPollMs = Math.max(startedMs + pollMs, Math.min(imds.backoffUntilMs, startedMs + MAX_BACKOFF_WAIT_MS));
      await pause(Math.max(0, nextPollMs - nowMs()), shutdown);
    }
  }

  for (const signal of SIGNAL_NAMES) void poll(signal);
}
