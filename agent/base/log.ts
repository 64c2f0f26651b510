/**
 * The agent's log. It writes one JSON object per line to standard output, where systemd or a rehearsal collects it. It
 * also keeps the latest lines in memory, so that the agent can upload them as its final log without a log shipper.
 */

import { onBrokenInvariant } from '@synkti/core/invariant';
import type { LogFields, LogLevel } from '@synkti/core/log';
import pino from 'pino';
import { nodeMask } from './node-mask.ts';

export interface Log {
  /** @param code a stable name for the event, such as `agent-started`, by which users and tools search the log */
  write(level: LogLevel, code: string, fields?: LogFields): void;
  /** Adds these fields to every later line. */
  addFields(fields: LogFields): void;
  /** Returns the latest lines, oldest first. */
  recent(): string;
}

export const LOG_LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error'];

/** These limit the lines in memory. Higher values give a longer final log, at the cost of memory. */
const MAX_RECENT_LINES = 1_000;
const MAX_RECENT_CHARACTERS = 256 * 1_024;

interface LineSink {
  write(line: string): void;
}

export function createLog(minLevel: LogLevel, sink: LineSink = pino.destination({ dest: 1, sync: true })): Log {
  const recentLines: string[] = [];
  let recentCharacters = 0;
  const destination: LineSink = {
    write(line) {
      recentLines.push(line);
      recentCharacters += line.length;
      while (recentLines.length > MAX_RECENT_LINES || recentCharacters > MAX_RECENT_CHARACTERS) {
        recentCharacters -= recentLines.shift()?.length ?? 0;
      }
      try {
        sink.write(line);
      } catch {
        // A closed output must not end the agent.
      }
    },
  };
  const options = {
    level: minLevel,
    base: null,
    timestamp: pino.stdTimeFunctions.isoTime,
    formatters: { level: (label: string) => ({ level: label }) },
  };
  let logger: pino.Logger = pino(options, destination);
  return {
    write: (level, code, fields = {}) => logger[level]({ ...nodeMask.hideInFields(fields), code }),
    addFields(fields) {
      logger = logger.child(fields);
    },
    recent: () => recentLines.join(''),
  };
}

/** Logs broken invariants. The process keeps running, because a crash would cost requests and checkpoints. */
export function logBrokenInvariants(log: Log): void {
  onBrokenInvariant((statement) => log.write('error', 'invariant-broken', { statement }));
}
