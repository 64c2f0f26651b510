/**
 * Linux allows any bytes in a file name, but keys and manifests need text without control characters or backslashes.
 * Other names are stored with percent escapes, such as `caf%E9.txt` for a name in Latin-1.
 *
 * A raw name or path is a string with one character for each of its bytes.
 */

const MAX_NAME_BYTES = 255;
/** An escaped name is this much shorter than the limit, which leaves room for the suffix that makes it unique. */
const SUFFIX_BYTES = 8;
const PLAIN_NAME = /^[\x20-\x5b\x5d-\x7e]*$/;

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

export const toRaw = (text: string): string =>
  /^[ -~]*$/.test(text)
    ? text
    : Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join('');

/** Returns the text of a raw name or path, or null if it is not UTF-8. */
export function fromRaw(raw: string): string | null {
  if (PLAIN_NAME.test(raw)) return raw;
  try {
    return decoder.decode(Uint8Array.from(raw, (char) => char.charCodeAt(0)));
  } catch {
    return null;
  }
}

/** Returns the text of a raw name, or null if it cannot be stored without escapes. */
export function plainName(rawName: string): string | null {
  const text = fromRaw(rawName);
  return text === null || /[\p{Cc}\\]/u.test(text) ? null : text;
}

const escapeBytes = (raw: string): string =>
  Array.from(raw, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`).join('');

/** Returns the name under which a file is stored, unless another file in its folder has that name. */
export function storedName(rawName: string): string {
  const plain = plainName(rawName);
  if (plain !== null) return plain;
  const text = fromRaw(rawName);
  const escaped =
    text === null
      ? rawName.replace(/[^\x20-\x5b\x5d-\x7e]/g, escapeBytes)
      : text.replace(/[\p{Cc}\\]/gu, (char) => escapeBytes(toRaw(char)));
  const characters = [...escaped];
  while (toRaw(characters.join('')).length > MAX_NAME_BYTES - SUFFIX_BYTES) characters.pop();
  return characters.join('');
}

/** Maps the raw names in one folder to distinct stored names. A name without escapes never changes. */
export function storedNames(rawNames: readonly string[]): ReadonlyMap<string, string> {
  const taken = new Set(rawNames.flatMap((rawName) => plainName(rawName) ?? []));
  const unique = (name: string): string => {
    let candidate = name;
    for (let number = 2; taken.has(candidate); number++) candidate = `${name}~${number}`;
    taken.add(candidate);
    return candidate;
  };
  return new Map(rawNames.map((rawName) => [rawName, plainName(rawName) ?? unique(storedName(rawName))]));
}

/** Returns true if a relative path is `top` itself, or lies in that folder. */
export const isAtOrBelow = (path: string, top: string): boolean => path === top || path.startsWith(`${top}/`);
