import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { doctorText, tableLines } from '@synkti/cli/test/internals';
import { columns, wrap, writeWhole } from '@synkti/client/terminal';
import pc from 'picocolors';
import { describe, expect, it } from 'vitest';

describe('a wide character', () => {
  it('takes two columns in a table, and an accent takes none', () => {
    const rows = [
      ['結果.txt', 'a'],
      ['cafe\u0301', 'b'],
    ] as const;
    const lines = ['NAME      X', '結果.txt  a', 'cafe\u0301      b'];
    expect(columns([['NAME', 'X'], ...rows]).split('\n')).toEqual(lines);
    const heads = ['NAME', 'X'].map((head, at) => ({ head, value: (row: readonly string[]) => row[at] ?? '' }));
    expect(tableLines(rows, heads, 80, pc.createColors(false))).toEqual(lines);
  });

  it('takes two columns in wrapped text', () => {
    expect(wrap('結果 結果 cafe\u0301', 12, '名: ')).toEqual(['名: 結果', '    結果', '    cafe\u0301']);
  });
});

describe('wrapped text', () => {
  it('breaks at spaces, and indents the other lines', () => {
    expect(wrap('one two three', 12, 'Safe: ')).toEqual(['Safe: one', '      two', '      three']);
    expect(wrap('averylongword b', 5)).toEqual(['averylongword', 'b']);
  });

  it('keeps a number and its unit s on one line', () => {
    expect(wrap('took it back, with 10.4 s of notice', 24)).toEqual(['took it back, with', '10.4 s of notice']);
    expect(wrap('of 10 slots', 6)).toEqual(['of 10', 'slots']);
  });

  it('limits the width of the report of synkti doctor', () => {
    const lines = doctorText([{ check: 'clock', level: 'fine', text: 'x', fix: null }], 40, pc.createColors(false));
    expect(lines.split('\n').filter((line) => line.length > 40)).toEqual([]);
    expect(lines.replaceAll('\n', ' ')).toContain('1 OK. Nothing was changed.');
  });

  it('wraps a sentence with a fix, but not a command', () => {
    const linesOf = (fix: string): string[] =>
      doctorText([{ check: 'pools', level: 'warning', text: 'x', fix }], 40, pc.createColors(false)).split('\n');
    const sentence = "Widen the construct's capacity (instanceTypes) and deploy.";
    expect(linesOf(sentence).filter((line) => line.length > 40)).toEqual([]);
    const command = `aws ec2 describe-network-acls --filters Name=association.subnet-id,Values=${'subnet-a,'.repeat(5)}`;
    expect(linesOf(command)).toContain(`         ${command}`);
  });
});

describe('a written file', () => {
  it('is complete, or the error names the reason', () => {
    const folder = mkdtempSync(join(tmpdir(), 'files-test-'));
    try {
      writeWhole(join(folder, 'a'), 'b', '--html');
      expect(readFileSync(join(folder, 'a'), 'utf8')).toBe('b');
      const lost = join(folder, 'no', 'a');
      expect(() => writeWhole(lost, 'b', '--html')).toThrow(
        `Cannot write --html ${lost}: the folder ${join(folder, 'no')} does not exist.`,
      );
      expect(() => writeWhole(folder, 'b', '--html')).toThrow(`Cannot write --html ${folder}: it is a folder.`);
    } finally {
      rmSync(folder, { recursive: true });
    }
  });
});
