/** Damages valid inputs, as an attacker or a faulty disk could. */
import { randomInt } from '@synkti/core/rng';
import type { Rng } from '@synkti/core/time';

const pick = <T>(rng: Rng, from: readonly T[]): T => from[randomInt(rng, from.length)] as T;

/** Text that is difficult for parsers. */
const TOKENS = [
  ...['', '0', '-1', '1e999', '-0', '9007199254740993', 'NaN', 'null', 'true', '""', '{}', '[]', '[[[[', '}}', ','],
  ...[
    '__proto__',
    'constructor',
    'toString',
    '../../etc',
    '\u0000',
    '\u001b[2J',
    '\u009b',
    '\ud800',
    '\u202e',
    '\r\n',
    '%',
    '&#0;',
  ],
  ...[
    '<!DOCTYPE a [<!ENTITY b "c">]>',
    '<![CDATA[',
    '</',
    '\ufeff',
    'a'.repeat(70_000),
    '['.repeat(20_000),
    '{"a":'.repeat(5_000),
  ],
];

/** Replacement values for a JSON document. */
const VALUES: readonly unknown[] = [
  ...[null, true, 0, -1, 0.5, 2 ** 53, 1e308, '', '0', [], {}, [[]], [null], { length: 1e9 }],
  ...['\u0000', '\u001b[2J', '../..', 'a'.repeat(5_000), Array.from({ length: 2_000 }, () => 0)],
  JSON.parse('{"__proto__":{"polluted":true}}'),
];

/** Creates an input from a sample. Some inputs stay valid, so that they reach later steps. */
export function mutate(rng: Rng, samples: readonly Buffer[]): Buffer {
  let bytes = pick(rng, samples);
  for (let changes = randomInt(rng, 4); changes > 0; changes--) {
    bytes = (rng.next() < 0.5 ? ofJson(rng, bytes) : null) ?? ofBytes(rng, bytes, samples);
  }
  return bytes;
}

function ofBytes(rng: Rng, bytes: Buffer, samples: readonly Buffer[]): Buffer {
  const at = randomInt(rng, bytes.length + 1);
  const end = Math.min(bytes.length, at + randomInt(rng, 40));
  const [before, after] = [bytes.subarray(0, at), bytes.subarray(end)];
  switch (randomInt(rng, 6)) {
    case 0:
      return before;
    case 1:
      return Buffer.concat([before, after]);
    case 2:
      return Buffer.concat([before, Buffer.from(pick(rng, TOKENS)), after]);
    case 3:
      return Buffer.concat([before, pick(rng, samples).subarray(at), after]);
    case 4:
      return Buffer.concat([
        before,
        ...Array.from({ length: randomInt(rng, 50) }, () => bytes.subarray(at, end)),
        after,
      ]);
    default: {
      const changed = Buffer.from(bytes);
      if (changed.length > 0) changed[at % changed.length] = randomInt(rng, 256);
      return changed;
    }
  }
}

/** Replaces, adds, or removes a value; null when the input is not a JSON document. */
function ofJson(rng: Rng, bytes: Buffer): Buffer | null {
  let root: unknown;
  try {
    root = JSON.parse(bytes.toString('utf8'));
  } catch {
    return null;
  }
  let place = root;
  for (let depth = randomInt(rng, 6); typeof place === 'object' && place !== null; depth--) {
    const keys = Object.keys(place);
    const key = keys.length === 0 ? 'new' : pick(rng, keys);
    const inner = (place as Record<string, unknown>)[key];
    if (depth <= 0 || typeof inner !== 'object' || inner === null) {
      if (rng.next() < 0.2) delete (place as Record<string, unknown>)[key];
      else (place as Record<string, unknown>)[key] = pick(rng, VALUES);
      break;
    }
    place = inner;
  }
  return Buffer.from(JSON.stringify(root));
}
