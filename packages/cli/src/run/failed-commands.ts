/** Remembers the commands that have just failed in a folder, so that two pieces of advice cannot lead in a circle. */
import { createHash } from 'node:crypto';
import { mkdirSync, statSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, isAbsolute, join } from 'node:path';
import { MINUTE_MS } from '@synkti/core/units';

const RECENT_MS = 60 * MINUTE_MS;

/** Only the digest is stored, because a command can contain a credential. */
function fileOf(work: unknown): string {
  const { XDG_STATE_HOME: state = '' } = process.env;
  const digest = createHash('sha256').update(JSON.stringify(work)).digest('hex');
  return join(isAbsolute(state) ? state : join(homedir(), '.local', 'state'), 'synkti', 'failed-commands', digest);
}

export function recordFailure(work: unknown): void {
  try {
    mkdirSync(dirname(fileOf(work)), { recursive: true, mode: 0o700 });
    writeFileSync(fileOf(work), '');
  } catch {
    // The advice works without the record.
  }
}

export const hasJustFailed = (work: unknown): boolean =>
  Date.now() - (statSync(fileOf(work), { throwIfNoEntry: false })?.mtimeMs ?? 0) < RECENT_MS;
