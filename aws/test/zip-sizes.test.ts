import { expect, it } from 'vitest';
import { unzip, zip } from '../zip.ts';

it('rejects a stored entry that is larger than it says, because it would evade the limit of the size', () => {
  const file = zip([{ path: 'a', bytes: Buffer.alloc(1_000) }]);
  const entry = file.lastIndexOf('PK\x01\x02', undefined, 'latin1');
  file.writeUInt16LE(0, entry + 10);
  file.writeUInt32LE(0, entry + 24);
  expect(() => unzip(file)).toThrow('a has two different sizes');
});
