import { describe, expect, it } from 'vitest';
import { judgeState, type LateChange } from '../../tasks/marked-state.ts';

const change = (kind: LateChange['kind'], afterMs: number, path = 'model'): LateChange => ({ path, kind, afterMs });
const earlyLine = { ...change('appended', 1, 'log'), precedesEntries: true };
const database = (afterMs: number) => ({ ...change('written', afterMs, 'db'), isOfLoneDatabase: true });
const held = { ...change('replaced', 1), hasMarkedVersion: true };

describe('the state after a marker', () => {
  it.each<[string, LateChange[], number, number, string]>([
    ['no change', [], 10, 0, 'exact'],
    ['a longer log, at any time', [change('appended', 60_000)], 10, 0, 'exact'],
    ['the draft of the next state', [change('created', 60_000, 'model.new')], 10, 0, 'exact'],
    ['a prompt write', [change('written', 1_000), change('created', 5, 'db-journal')], Infinity, 0, 'late'],
    ['a later write', [change('written', 1_001)], Infinity, 99, 'overtaken'],
    ['a prompt new file', [change('created', 100)], 250, 0, 'exact'],
    ['a new file beside a longer log', [change('appended', 1), change('created', 1)], 250, 0, 'overtaken'],
    ['the same again', [change('appended', 1), change('created', 1)], 250, 1, 'late'],
    ['a file that may not be new', [{ ...change('created', 1), mayHaveExisted: true }], 250, 0, 'overtaken'],
    ['the same again', [{ ...change('created', 1), mayHaveExisted: true }], 250, 1, 'late'],
    ['a new file after a line in a log', [earlyLine, change('created', 1)], 250, 0, 'exact'],
    [
      'a new file beside a write into a journal',
      [change('written', 1, 'db-wal'), change('created', 1)],
      250,
      1,
      'late',
    ],
    ['a held version beside a longer journal', [change('appended', 1, 'db-wal'), held], 250, 3, 'late'],
    ['a held version after a line in a log', [earlyLine, held], 250, 0, 'exact'],
    ['a new file and a write', [change('written', 1), change('created', 1)], 250, 0, 'late'],
    ['a later write into a draft', [change('written', 1_001, 'rows.tmp')], 250, 0, 'overtaken'],
    ['a file whose marked version is held', [{ ...change('replaced', 60_000), hasMarkedVersion: true }], 1, 0, 'exact'],
    ['a deleted file, as after the last marker', [change('deleted', 1)], 5_000, 1, 'late'],
    ['a replaced file, for the third time', [change('replaced', 1)], 5_000, 2, 'overtaken'],
    ['a later new file', [change('created', 101)], Infinity, 99, 'overtaken'],
    ['a replaced file, for the first time', [change('written', 1), change('replaced', 1)], 5_000, 0, 'overtaken'],
    ['a deleted file, for the first time', [change('deleted', 1)], Infinity, 0, 'overtaken'],
    ['a replaced file, for the fourth time', [change('replaced', 1)], 5_000, 3, 'late'],
    ['a write, if the next marker comes soon', [change('written', 1)], 249, 19, 'overtaken'],
    ['a write, after many quick markers', [change('written', 1)], 249, 20, 'late'],
    ['a lone database, if the next marker comes soon', [database(1_000)], 10, 0, 'late'],
    ['a later write into a lone database', [database(1_001)], 5_000, 0, 'overtaken'],
    ['the same again', [database(60_000)], 5_000, 1, 'late'],
    [
      'a later write into a lone database and another file',
      [database(1), change('written', 1_001)],
      10,
      9,
      'overtaken',
    ],
  ])('with %s', (_, changes, sincePreviousMs, misses, kind) => {
    expect(judgeState(changes, { sincePreviousMs, misses }).kind).toBe(kind);
  });

  it('keeps a new file if a mapped file may refer to it', () => {
    expect(judgeState([change('created', 1)], { sincePreviousMs: 250, misses: 1 }, true).kind).toBe('late');
  });
});
