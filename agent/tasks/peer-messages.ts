/** The envelope in which a worker's message travels to a peer. It adds the ID of the sender. */
import { parseNote, writeNote } from '@synkti/core/tasks/worker/drain/note';
import type { PeerMessage } from '@synkti/core/tasks/worker/port';
import type { Log } from '../base/log.ts';

export const encodeMessage = (from: string, message: PeerMessage): string =>
  JSON.stringify({ from, note: writeNote(message) });

/** Parses a peer's message and the ID of its sender. Returns null if the text is not a valid message. */
export function decodeMessage(
  text: string,
  log: Log['write'],
): { readonly from: string; readonly message: PeerMessage } | null {
  try {
    const { from, note } = JSON.parse(text) as { from?: unknown; note?: unknown };
    if (typeof from !== 'string' || !/^[a-z0-9-]{1,64}$/.test(from) || typeof note !== 'string') return null;
    const parsed = parseNote(note);
    if (parsed.ok) return { from, message: parsed.value };
    log('debug', 'note-rejected', { from, why: parsed.error });
    return null;
  } catch {
    return null;
  }
}
