/** Waits until a condition is true. On a timeout, fails with the last value. */
export async function eventually<T>(
  look: () => Promise<T> | T,
  wanted: (seen: T) => boolean,
  ms = 120_000,
): Promise<T> {
  const until = performance.now() + ms;
  let seen = await look();
  while (!wanted(seen)) {
    if (performance.now() > until) throw new Error(`timed out after ${ms} ms; last value: ${JSON.stringify(seen)}`);
    await new Promise((resolve) => setTimeout(resolve, 20));
    seen = await look();
  }
  return seen;
}
