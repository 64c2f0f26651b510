/** Ranges of IPv4 addresses, such as `10.0.0.0/16`. */

/** Returns the first address and the one after the last, or null for any other text. */
function boundsOf(cidr: string): readonly [from: number, to: number] | null {
  const [, address, bits] = /^(\d+\.\d+\.\d+\.\d+)\/(\d+)$/.exec(cidr) ?? [];
  if (address === undefined) return null;
  const size = 2 ** (32 - Number(bits));
  const number = address.split('.').reduce((sum, octet) => 256 * sum + Number(octet), 0);
  const from = number - (number % size);
  return [from, from + size];
}

export function rangesOverlap(first: string, second: string): boolean {
  const [a, b] = [boundsOf(first), boundsOf(second)];
  return a !== null && b !== null && a[0] < b[1] && b[0] < a[1];
}
