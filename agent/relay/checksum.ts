/**
 * The checksum of prompts. A request needs hundreds of them, and zlib's CRC would convert each piece to UTF-8 first. This
 * one copies only the low byte of each character. Different texts rarely agree in all of those, which costs a cache miss.
 */
import type { Checksum } from '@synkti/core/relay/affinity/conversation';

const words = new Int32Array(2_048);
const bytes = Buffer.from(words.buffer);
/** An odd factor with well-mixed bits: 2^32 divided by the golden ratio. */
const FACTOR = 0x9e3779b1 | 0;

export const checksum: Checksum = (text, before) => {
  let sum = before ^ text.length;
  for (let at = 0; at < text.length; at += bytes.length) {
    let length = bytes.write(at === 0 ? text : text.slice(at), 0, bytes.length, 'latin1');
    while (length % 4 !== 0) bytes[length++] = 0;
    for (let index = 0; index < length >> 2; index++) {
      sum = Math.imul(sum ^ (words[index] ?? 0), FACTOR);
      sum ^= sum >>> 15;
    }
  }
  return sum >>> 0;
};
