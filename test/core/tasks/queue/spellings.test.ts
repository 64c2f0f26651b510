/** The expected values follow the manual page of sbatch, and the sizes that Docker accepts. */
import { expect, it } from 'vitest';
import { HOUR_MS, MINUTE_MS } from '../../../../core/units.js';
import { readSubmission } from '../../../../tools/client/tasks/submission.js';

const submit = (flags: Record<string, unknown>) => readSubmission([], ['true'], { id: 'a', ...flags });

it.each<[string, number, string?]>([
  ['4G', 4_096, 'a memory of 4G means 4 GiB.'],
  ['4gb', 4_096, 'a memory of 4gb means 4 GiB.'],
  ['1.5g', 1_536, 'a memory of 1.5g means 1.5 GiB.'],
  ['512M', 512, 'a memory of 512M means 512 MiB.'],
  ['2048K', 2, 'a memory of 2048K means 2048 KiB.'],
  ['1T', 1_048_576, 'a memory of 1T means 1 TiB.'],
  ['16', 16, 'a memory of 16 means 16 MiB. For 16 GiB, write 16GiB.'],
  ['4Gi', 4_096],
  ['4GiB', 4_096],
  ['4GB', 3_815],
  ['4096', 4_096],
])('--memory %s is %d MiB', (memory, memoryMiB, note) => {
  const { tasks, notes } = submit({ memory });
  expect(tasks[0]?.memoryMiB).toBe(memoryMiB);
  expect([...notes]).toEqual(note === undefined ? [] : [note]);
});

it.each([
  ['01:30:00', 90 * MINUTE_MS],
  ['100:00:30', 100 * HOUR_MS + 30_000],
  ['2-12', 60 * HOUR_MS],
  ['1-0:30', 24.5 * HOUR_MS],
  ['1-01:00:01', 25 * HOUR_MS + 1_000],
])('--time-limit %s is %d ms', (timeLimit, ms) => {
  expect(submit({ timeLimit }).tasks[0]?.timeLimitMs).toBe(ms);
});

it.each([
  ['7', [7]],
  ['5,1,3,3', [1, 3, 5]],
  ['0-15:4', [0, 4, 8, 12]],
  ['0,6,16-18', [0, 6, 16, 17, 18]],
  ['1-10:2%3', [1, 3, 5, 7, 9]],
])('--array %s has the indexes %j', (array, indexes) => {
  const { tasks, arrays } = submit({ array });
  expect(arrays.get('a')).toEqual(indexes);
  expect(tasks[0]?.maxRunning).toBe(array.includes('%') ? 3 : undefined);
});

it('takes --cpus 2.0 and --after a,b', () => {
  expect(submit({ cpus: '2.0', after: ['x,y', 'z'] }).tasks).toMatchObject([{ cpus: 2, after: ['x', 'y', 'z'] }]);
});

it.each<[Record<string, unknown>, string]>([
  [{ timeLimit: '10:00' }, '"timeLimit" "10:00" can mean 10m, as in Slurm, or 10h. Write 10m or 10h.'],
  [{ expected: '1:30' }, 'Write 1m30s or 1h30m.'],
  [{ timeLimit: '00:00:00' }, 'above 0'],
  // For Slurm, this deadline is a time of day.
  [{ expected: '1m', deadline: '18:00:00' }, 'must be a time with its zone'],
  [{ cpus: '0.5' }, 'must be a whole number'],
  [{ memory: '2.0' }, 'must be a size'],
  [{ after: ['x,'] }, 'lowercase letters'],
  ...['1,', '1-5:0', '3:2', '', '1-3%2,5'].map((array): [{ array: string }, string] => [{ array }, 'must be a range']),
])('refuses %j', (flags, problem) => {
  expect(() => submit(flags)).toThrow(problem);
});
