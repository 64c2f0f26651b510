/** Waits until `probe` returns a truthy value. For real processes and sockets, with a limit. */
export async function eventually<T>(
  what: string,
  probe: () => T | Promise<T>,
  withinMs = 120_000,
): Promise<NonNullable<T>> {
  const endMs = performance.now() + withinMs;
  for (;;) {
    const found = await probe();
    if (found) return found;
    if (performance.now() > endMs) throw new Error(`${what}: did not happen within ${withinMs} ms`);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}
