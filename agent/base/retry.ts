import { pause } from '@synkti/aws/pause';
import { backoffMs } from '@synkti/core/backoff';
import type { Result } from '@synkti/core/result';
import { RECOVERED_LINE, stalledLine } from '@synkti/core/text/boot-report';
import type { Rng } from '@synkti/core/time';
import type { Log } from './log.ts';

const FIRST_BACKOFF_MS = 250;
/** A higher value puts less load on AWS during an outage, but the node then takes longer to start after the outage. */
const MAX_BACKOFF_MS = 15_000;
/** An unchanged error is logged again after this many attempts. */
const LOG_EVERY_ATTEMPTS = 10;
/** From this attempt on, a few seconds after the first, the error also goes to the console for a deployment to quote. */
const CONSOLE_FROM_ATTEMPT = 6;

interface RetryOptions {
  readonly log: Log;
  readonly rng: Rng;
  readonly signal: AbortSignal;
  readonly wait?: typeof pause;
  readonly printToConsole?: (line: string) => void;
}

/**
 * Retries a startup step with a backoff until it succeeds, because the agent must not exit while AWS or the instance
 * metadata service is unavailable. Returns null if the signal aborts first.
 */
export async function retryStartupStep<T>(
  step: string,
  attempt: () => Promise<Result<T>>,
  { log, rng, signal, wait = pause, printToConsole = (line) => process.stderr.write(line) }: RetryOptions,
): Promise<T | null> {
  let lastError = '';
  for (let retries = 0; !signal.aborted; retries++) {
    const result = await attempt();
    const tries = retries + 1;
    if (result.ok) {
      if (retries > 0) log.write('info', 'startup-continued', { step, tries });
      if (tries > CONSOLE_FROM_ATTEMPT) printToConsole(RECOVERED_LINE);
      return result.value;
    }
    if (result.error !== lastError || retries % LOG_EVERY_ATTEMPTS === 0) {
      log.write('warn', 'startup-waiting', { step, problem: result.error, tries });
    }
    if (tries % LOG_EVERY_ATTEMPTS === CONSOLE_FROM_ATTEMPT) printToConsole(stalledLine(result.error));
    lastError = result.error;
    await wait(backoffMs(retries, rng, FIRST_BACKOFF_MS, MAX_BACKOFF_MS), signal);
  }
  return null;
}
