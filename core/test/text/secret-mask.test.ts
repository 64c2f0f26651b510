import { describe, expect, it } from 'vitest';
import { SecretMask } from '../../text/secret-mask.ts';

function maskOf(...secrets: string[]): SecretMask {
  const mask = new SecretMask();
  mask.add(...secrets);
  return mask;
}

const ODD = 'p@ss w/ö"r+d\'<%41>\\n!';

describe('a mask of secrets', () => {
  it.each([
    ['itself', ODD],
    ['encodeURIComponent', encodeURIComponent(ODD)],
    ['encodeURI', encodeURI(ODD)],
    ['a form', new URLSearchParams({ a: ODD }).toString().slice(2)],
    ['lowercase digits', encodeURIComponent(ODD).toLowerCase()],
    ['JSON', JSON.stringify(ODD).slice(1, -1)],
    ['JSON in JSON', JSON.stringify(JSON.stringify(ODD)).slice(3, -3)],
    ['the JSON of Python, Go, and PHP', String.raw`p@ss w\/\u00f6\"r+d'\u003c%41\u003e\\n!`],
    ["Python's repr", String.raw`p@ss w/ö"r+d\'<%41>\\n!`],
    ["Python's bytes", String.raw`p@ss w/\xc3\xb6"r+d\'<%41>\\n!`],
    ["a shell's trace", ODD.replace("'", String.raw`'\''`)],
    ['colors', ODD.replace('41', '\x1b[1;36m41\x1b[0m')],
  ])('hides a value as %s', (_, printed) => {
    expect(maskOf(ODD).hide(`a%20\\n ${printed}, ${printed}`)).toBe('a%20\\n ***, ***');
  });

  it.each([
    ['a line', 'short\r\n  the second line\n', 'the second line short', '*** short'],
    ['a field', '{"user":"admin","db":{"keys":["one\\u0020key!!"]}}', 'admin one key!!', 'admin ***'],
    ['a number', '{"pin":12345678,"port":5432}', '12345678:5432', '***:5432'],
    ['a line of a field', '{"key":"first line\\nsecond line"}', 'a second line', 'a ***'],
    ['the password of a URL', 'https://me:long%40word@index.example', 'me long@word', 'me ***'],
    [
      'the password of a connection string',
      "host=database password='long word' user=x",
      'database long word',
      'database ***',
    ],
    ['the same for ODBC', 'Server=database;Pwd=longword;', 'database longword', 'database ***'],
    [
      'the token of a webhook',
      'https://hooks.example/services/T0AAAAAAA/abcdefghijklmnop12345678',
      'url: /services/T0AAAAAAA/abcdefghijklmnop12345678',
      'url: /services/T0AAAAAAA/***',
    ],
    ['the token of a header', 'Bearer abcdefgh', 'Bearer? abcdefgh', 'Bearer? ***'],
    ['nothing shorter than eight characters', '1234567', '1234567', '1234567'],
  ])('hides %s', (_, secret, text, wanted) => expect(maskOf(secret).hide(text)).toBe(wanted));

  it('hides secrets that overlap', () => {
    expect(maskOf('abcdefgh', 'efghijklmn', 'bcdefghi').hide('<abcdefghijklmn>')).toBe('<***>');
  });

  it('leaves no rest of a secret at the start of a shortened text', () => {
    const ends = [0, 2, 3, 9, 10, 11].map((length) => maskOf('abcdefgh').hide('< abcdefgh >', length));
    expect(ends).toEqual(['', ' >', '*** >', '*** >', '*** >', ' *** >']);
  });

  it('leaves the IDs of an event alone', () => {
    const event = { task: 'postgres', why: 'postgres is down', exits: 2 };
    expect(maskOf('postgres').hideInFields(event)).toEqual({ ...event, why: '*** is down' });
  });

  it('reads JSON of any depth', () => {
    expect(maskOf(`${'['.repeat(30_000)}"abcdefgh"${']'.repeat(30_000)}`).hide('abcdefgh')).toBe('***');
  });
});
