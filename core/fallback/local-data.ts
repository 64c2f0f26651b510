/** Keeps the pieces of local data from expiring: see tasks/queue/data/local-data.ts. workdirs.ts decides when. */
import type { CloudError } from '../cloud/calls.ts';
import { CONCURRENT_CALLS, call, callAll, now, type Script } from '../cloud/script.ts';
import { MAX_LISTING_BYTES, PIECES, pieceKey } from '../tasks/queue/data/local-data.ts';
import { WORKDIR_RENEWAL_MS } from '../tasks/queue/keys.ts';
import type { MonoMs } from '../time.ts';

const PAGE_SIZE = 1_000;

/** The work on one listing, which can take many runs of the reconciler. */
export interface PieceScan {
  readonly listing: string;
  /** The key up to which all pieces of the listing are young. */
  after: string;
}

/** Renews the aging pieces of a listing, and advances `scan`. Returns null once all of them are young. */
export function* renewPieces(
  bucket: string,
  scan: PieceScan,
  untilMs: MonoMs,
): Script<CloudError | 'out-of-time' | null> {
  const text = yield* call({ op: 'readObject', bucket, key: scan.listing, maxBytes: MAX_LISTING_BYTES });
  if (!text.ok) return text.error.code === 'TooLong' ? null : text.error;
  // A parsed listing would take many times its size in memory. A path that looks like a digest does no harm.
  const digests = new Set(text.value?.match(/(?<=")[0-9a-f]{64}(?=")/g));
  const keys = [...digests].map(pieceKey).sort();
  const wanted = new Set(keys);
  for (const next of keys) {
    if (next <= scan.after) continue;
    const { nowMs, wallMs } = yield* now();
    if (nowMs >= untilMs) return 'out-of-time';
    // The page starts at the next piece, so the pieces of other data cost at most one request for each of these.
    const page = yield* call({ op: 'findObjects', bucket, prefix: PIECES, after: next.slice(0, -1), limit: PAGE_SIZE });
    if (!page.ok) return page.error;
    const { objects, more } = page.value;
    const aging = objects.filter(({ key, modifiedMs }) => wanted.has(key) && wallMs - modifiedMs >= WORKDIR_RENEWAL_MS);
    for (let offset = 0; offset < aging.length; offset += CONCURRENT_CALLS) {
      if ((yield* now()).nowMs >= untilMs) return 'out-of-time';
      const batch = aging.slice(offset, offset + CONCURRENT_CALLS);
      const renewals = batch.map(({ key }) => ({ op: 'renewObject', bucket, key }) as const);
      for (const { outcome } of yield* callAll(renewals)) {
        if (!outcome.ok && outcome.error.kind !== 'not-found') return outcome.error;
      }
      scan.after = batch.at(-1)?.key ?? scan.after;
    }
    if (!more) return null;
    scan.after = objects.at(-1)?.key ?? next;
  }
  return null;
}
