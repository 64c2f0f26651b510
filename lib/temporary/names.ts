/** The names and tags of a temporary cluster and its stack. */

export const stackName = (cluster: string): string => `synkti-temporary-${cluster}`;

export const TAG_TEMPORARY = 'synkti:temporary';
/** The owner, for people who look at the stack. */
export const TAG_OWNER = 'synkti:owner';
/** ID of one creation attempt. A stack with another ID belongs to someone else. */
export const TAG_ATTEMPT = 'synkti:attempt';

const LETTERS = 'abcdefghijklmnopqrstuvwxyz0123456789';
const LENGTH = 12;

/**
 * Returns `b` and twelve letters or digits. The probability that any two of 1,000 clusters get the same name is 1 in
 * 10^13.
 *
 * @param bytes at least twelve random bytes
 */
export function randomName(bytes: Uint8Array): string {
  const tail = Array.from(bytes.subarray(0, LENGTH), (byte) => LETTERS.charAt(byte % LETTERS.length));
  return `b${tail.join('')}`;
}

/** AWS tags only allow letters, digits, spaces, and `_ . : / = + - @`, with at most 256 characters. */
export const tagValue = (text: string): string => text.replace(/[^\p{L}\p{N} _.:/=+\-@]/gu, '-').slice(0, 256);
