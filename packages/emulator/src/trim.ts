/** Deletes the oldest items beyond the limit. */
export function trim<T>(items: Map<T, unknown> | Set<T>, max: number): void {
  for (const key of items.keys()) {
    if (items.size <= max) break;
    items.delete(key);
  }
}
