import { expect, it } from 'vitest';
import { loadFrom } from '../src/load.ts';

const expected = [10, 10, 20.5, 20.5, 0.5];

it.each([
  ['plain', '0,10\n2,20.5\n4,0.5\n5,0\n'],
  ['with a header and a comment', 'seconds,requests\n# peak\n0,10\n2,20.5\n4,0.5\n5,0'],
  ['with a title and empty rows', 'Load of the shop,\n,\nseconds,rate\n\n0,10\n2,20.5\n4,0.5\n5,0\n,\n'],
  [
    'with quotes, Windows line ends, and decimal commas',
    '"s","r"\r\n"0","10"\r\n"2","20,5"\r\n"4","0,5"\r\n"5","0"\r\n',
  ],
  ['with semicolons and decimal commas', 'Sekunde;Anfragen\n0;10\n2;20,5\n4;0,5\n5;0\n;\n'],
  ['with a semicolon in a comment', '# measured on 2026-11-02; peak at noon\n0,10\n2,20.5\n4,0.5\n5,0'],
  ['with notes on its first rows', 'seconds,rate\n0,10,night 1; calm\n2,20.5,"day, 2"\n4,0.5\n5,0'],
  ['with further columns', 'seconds,rate,errors\n0,10,100\n2,20.5,0\n4,0.5,3\n5,0,0'],
  ['with a title that starts with a year', '2026 in the shop,rate\n0, 10\n2, 20.500\n4, .5\n5, 0'],
  ['with exponents', '0,1E+01\n2,2.05E+01\n4,5e-1\n5,0'],
  ['with Unix times', 'time,rps\n1793613600,10\n1793613602,20.5\n1793613604,0.5\n1793613605,0'],
  ['with a line break in a note', 'seconds,rate,note\r\n0,10,"calm\r\n1,2 ""or"" so"\r\n2,20.5,day\r\n4,0.5\r\n5,0'],
  ['with stray quotes', '# a,"b\n0,10,5" screens\n2, "20.5" ,"open\n4,0.5\n5,0'],
  ['with tabs', '0\t10\n2\t20.5\n4\t0.5\n5\t0'],
])('reads a load %s', (_, csv) => {
  expect(loadFrom(csv, 'load.csv')).toEqual(expected);
});

it('names the line on which a wrong row starts', () => {
  expect(() => loadFrom('# c\n0,10,"a\nb"\n\nfive,20,"c\nd"\n9,0', 'load.csv')).toThrow('line 5,');
});

it('reads separators of thousands when a fraction shows their meaning', () => {
  expect(loadFrom('0;1.234,5\n1;1.234\n2;0', 'load.csv')).toEqual([1234.5, 1234]);
  expect(loadFrom('0,"1,234.5"\n1,"1,234"\n2,0', 'load.csv')).toEqual([1234.5, 1234]);
  expect(loadFrom("0;1'234\n1;2 345\n2;0", 'load.csv')).toEqual([1234, 2345]);
  expect(loadFrom('0,1.234\n1,0', 'load.csv')).toEqual([1.234]);
  expect(() => loadFrom('0;1.234\n1;0', 'load.csv')).toThrow('line 1, column 2 is "1.234". It can mean 1234 or 1.234');
  expect(() => loadFrom('0,"1,234"\n1,0', 'load.csv')).toThrow('line 1');
});

it.each(['0,10\nfive,20\n9,0', '0,10,3\n1,0,4', '0.5,10\n1,0', 'seconds,rate', ''])('rejects %j', (csv) => {
  expect(() => loadFrom(csv, 'load.csv')).toThrow('load.csv');
});

it('reads a line for each second of a day', () => {
  const csv = Array.from({ length: 86_401 }, (_, second) => `${second},${second % 100}`).join('\n');
  expect(loadFrom(csv, 'load.csv')).toHaveLength(86_400);
});

it.each([
  ['0,1,200\n600,2,500\n1200,100\n1800,0', 'line 1, column 3 is "200". If "1,200" is one number'],
  ['seconds,rate,note\n0,1,200\n600,900,noon\n1800,0', 'line 2, column 3 is "200"'],
  ['seconds,rate\n0,\n600,100\n1200,0', 'line 2, column 2 is empty'],
  [',50\n600,100\n1200,0', 'line 1, column 1 is empty'],
  ['0,500 rps\n600,100\n1200,0', 'line 1, column 2 is "500 rps"'],
  ['0s,500\n600,100\n1200,0', 'line 1, column 1 is "0s"'],
  ['0,-5\n600,100\n1200,0', 'line 1, column 2 is "-5"'],
  ['0;1,5\n600;2.5\n1200;0', 'line 2, column 2 is "2.5". Use the same decimal mark in all rows: line 1 has "1,5"'],
  ['0,5\n600,1\n600,0', 'line 3, column 1 is "600". Each time must be later than that of line 2'],
  ['11/2/2026 10:00,5\n11/2/2026 10:05,5', 'line 1, column 1 is "11/2/2026 10:00"'],
  ['2026-04-30 10:00,5\n2026-04-31 10:00,5', 'line 2, column 1'],
])('names the cell of %j', (csv, message) => {
  expect(() => loadFrom(csv, 'load.csv')).toThrow(`load.csv, ${message}`);
});

it('converts the sums of a CloudWatch export to requests per second', () => {
  const titles =
    'Id,m1\nStatusCode,Complete\nMessages,\nFull label,AWS/ApplicationELB RequestCount\nLabel,RequestCount';
  const notes: string[] = [];
  const csv = `${titles}\n2026/11/02 10:03:00,60\n2026/11/02 10:01:00,1200\n2026/11/02 10:00:00,600\n`;
  const load = loadFrom(csv, 'load.csv', (note) => notes.push(note));
  expect(load).toEqual([10, 20, 0, 1].flatMap((rate) => Array(60).fill(rate)));
  expect(notes).toEqual([
    'load.csv: the time is column 1 ("Label"), and the load is column 2 ("RequestCount"). Each value counts the requests in 60 s.',
  ]);
});

it('says that it reads values with timestamps and without a unit as rates', () => {
  const notes: string[] = [];
  const csv = '2026-11-02T10:00:00Z,7\n2026-11-02T11:00:02+01:00,0';
  expect(loadFrom(csv, 'load.csv', (note) => notes.push(note))).toEqual([7, 7]);
  expect(notes).toEqual([expect.stringContaining('read as requests per second')]);
});
