import { after, type MonoMs } from '@synkti/core/time';
import { MINUTE_MS } from '@synkti/core/units';

/** The size of the cache. Events for the account's other instances arrive in bursts. */
const MAX_ENTRIES = 2_000;
/**
 * How long an instance counts as foreign. EC2 can take up to 180 s to list a new node by its tags, so an early event
 * can put one of our own nodes in the cache. The function then ignores that node's interruption notice until the entry
 * expires. A lower value shortens that window, but causes more lookups.
 */
const TTL_MS = MINUTE_MS;

/**
 * A cache of instances that do not belong to the cluster. EC2's events carry no tags, so the functions receive them for
 * all instances in the account. The cache saves reading the cluster again for each event about the same instance.
 */
export class ForeignInstances {
  /** When each entry expires, by instance ID. A Map keeps its insertion order, so the oldest entry comes first. */
  readonly #expiryMs = new Map<string, MonoMs>();

  has(instanceId: string, nowMs: MonoMs): boolean {
    const expiryMs = this.#expiryMs.get(instanceId);
    return expiryMs !== undefined && expiryMs > nowMs;
  }

  add(instanceId: string, nowMs: MonoMs): void {
    // Deleting first moves an existing entry to the end.
    this.#expiryMs.delete(instanceId);
    this.#expiryMs.set(instanceId, after(nowMs, TTL_MS));
    for (const oldest of this.#expiryMs.keys()) {
      if (this.#expiryMs.size <= MAX_ENTRIES) break;
      this.#expiryMs.delete(oldest);
    }
  }

  get size(): number {
    return this.#expiryMs.size;
  }
}
