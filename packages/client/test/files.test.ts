import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readSubmission } from '@synkti/jobs/submit';
import { type ExactPart, NO_PART, NUMBERS, withoutComment } from '@synkti/user-files';
import { afterAll, describe, expect, it } from 'vitest';
import { readText } from '../src/files.ts';

const folder = mkdtempSync(join(tmpdir(), 'synkti-files-'));
afterAll(() => rmSync(folder, { recursive: true }));

const read = (bytes: Buffer, exactPart?: ExactPart): string => {
  const path = join(folder, 'file');
  writeFileSync(path, bytes);
  return readText(path, '--file', exactPart);
};

describe('a file that a user names', () => {
  const text = 'Grüße, 日本\r\n';

  it.each([
    ['UTF-8', Buffer.from(text)],
    ['UTF-8 with a byte-order mark', Buffer.from(`\ufeff${text}`)],
    ['UTF-16, as PowerShell writes it', Buffer.from(`\ufeff${text}`, 'utf16le')],
    ['big-endian UTF-16', Buffer.from(`\ufeff${text}`, 'utf16le').swap16()],
  ])('is read from %s', (_, bytes) => expect(read(bytes)).toBe(text));

  const wide = (part: string): Buffer => Buffer.from(part, 'utf16le');

  it.each([
    ['CR line ends', [Buffer.from('a\r\rb\r')], 'a\n\nb\n'],
    ['the rules for the icon file of macOS', [Buffer.from('Icon\r\r\nIcon[\r]\n')], 'Icon\r\r\nIcon[\r]\n'],
  ])('is read from %s', (_, parts, expected) => expect(read(Buffer.concat(parts))).toBe(expected));

  it.each([
    ['Windows-1252', [Buffer.from('a\r\ngrün\r\n', 'latin1')], 'line 2 is not valid UTF-8'],
    ['lines in two encodings', [Buffer.from('grün\n'), Buffer.from('süß', 'latin1')], 'line 2 is not valid UTF-8'],
    ['UTF-16 without a byte-order mark', [wide('a\r\ngrün')], 'line 1 is not valid UTF-8'],
    [
      'UTF-8 to which PowerShell has appended',
      [Buffer.from('a\n'), wide('秘密.txt\r\n')],
      'line 2 is not valid UTF-8. It may',
    ],
    ['UTF-16 to which Bash has appended', [wide('\ufeffa\r\n'), Buffer.from('b\n')], 'line 2 is not valid UTF-16LE'],
    ['the same in the middle', [wide('\ufeffa\r\n'), Buffer.from('key.txt\n'), wide('b\r\n')], 'line 2 is not valid'],
    ['the same from cmd.exe', [wide('\ufeffa\r\n'), Buffer.from('ab\r\n'), wide('b\r\n')], 'line 2 is not valid'],
    ['the same with an odd length', [wide('\ufeffa\r\n'), Buffer.from('bc\n')], 'line 2 is not valid UTF-16LE'],
    ['two joined files', [wide('\ufeffa\r\n'), wide('\ufeffb\r\n')], 'line 2 starts with the invisible'],
    ['UTF-32', [Buffer.from([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0])], 'line 1 is not valid UTF-16LE'],
  ])('is rejected in %s', (_, parts, message) => expect(() => read(Buffer.concat(parts))).toThrow(message));

  it.each(['\n', '\r'])('is rejected only if a value is in another encoding: %j', (end) => {
    const variables = (...lines: readonly string[]) => read(Buffer.from(lines.join(end), 'latin1'), withoutComment);
    expect(variables('# Größe', 'A=1 # groß', 'B="x" # süß')).toContain('A=1');
    expect(() => variables('# Größe', 'A=München')).toThrow(/line 2 is not valid UTF-8.*Windows-1252/);
    expect(() => variables('A="x #ü"')).toThrow('line 1');
    expect(() => variables('A=x#ü')).toThrow('line 1');
  });

  it('may have Chinese and Punjabi in UTF-16', () => {
    expect(read(wide('\ufeff秘密.txt\nਗੁਪਤ.txt\n'))).toBe('秘密.txt\nਗੁਪਤ.txt\n');
  });

  it('is rejected as a table only if a number is in another encoding', () => {
    expect(read(Buffer.from('Größe\n1200', 'latin1'), NUMBERS)).toContain('1200');
    expect(() => read(Buffer.from('Größe\n1\xa0200', 'latin1'), NUMBERS)).toThrow(/line 2 .*Windows-1252/);
  });

  it('is rejected as a task file in Windows-1252', () => {
    const path = join(folder, 'tasks.jsonl');
    writeFileSync(path, '{"command":["true"]}\r{"command":["echo","München"]}', 'latin1');
    expect(() => readSubmission([path], null, {})).toThrow(/tasks.jsonl: line 2 .*Windows-1252/);
  });

  it.each([[[0x50, 0x4b, 3, 4, 20, 0]], [[0x61, 0, 0, 0, 0]]])('is rejected if it is not text: %j', (bytes) => {
    expect(() => read(Buffer.from(bytes), NO_PART)).toThrow(/Cannot read --file .* is not text/);
  });

  it('is rejected by its size, without reading it', () => {
    const path = join(folder, 'large');
    writeFileSync(path, '');
    truncateSync(path, 3_000_000_000);
    expect(() => readText(path, '--trace')).toThrow(/it has 2\.8 GiB, and the limit is 256 MiB/);
  });
});
