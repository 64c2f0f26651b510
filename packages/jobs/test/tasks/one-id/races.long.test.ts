import { chance, pick, randomInt } from '@synkti/core/rng';
import { OPEN, RESERVATIONS } from '@synkti/core/tasks/queue/keys';
import { taskKey } from '@synkti/core/tasks/queue/task';
import { MINUTE_MS } from '@synkti/core/units';
import { expect, it } from 'vitest';
import { type Conditions, Race } from './race.ts';

const FILES: readonly (readonly object[])[] = [
  [{ id: 'a' }],
  [{ id: 'a' }, { id: 'b' }],
  [{ id: 'b' }, { id: 'a', priority: 9 }],
  [{ id: 'a' }, { id: 'b', after: 'a' }],
  [{ id: 'arr', array: '0-2' }],
  [{ id: 'arr', array: '0,2,4' }],
  [{ id: 'arr', array: '0-4%2' }],
  [{ id: 'arr', array: '1-3', env: { WHO: 'other' } }],
  [{ id: 'arr-2' }],
];
const IDS = ['a', 'b', 'arr-0', 'arr-1', 'arr-2', 'arr-3', 'arr-4'];

const startedRuns = (race: Race): string[] => race.started.map(taskKey).sort();

async function play(seed: number, checkIds = true): Promise<Race> {
  const race = new Race(seed, 1 + (seed % 2));
  const { rng } = race;
  const conditions = (): Conditions => ({
    checkIds,
    startMs: randomInt(rng, pick(rng, [1, 200, 10_000]) ?? 1),
    uploadMs: chance(rng, 0.25) ? randomInt(rng, MINUTE_MS) : 0,
    ...(chance(rng, 0.5) && { [chance(rng, 0.6) ? 'diesAt' : 'pausesAt']: 1 + randomInt(rng, 28) }),
  });
  for (let n = 0; n < 5; n++) race.submit(pick(rng, FILES) ?? [], conditions());
  await race.pass(10 * MINUTE_MS);
  // No dead command may keep an ID from running.
  for (const id of IDS) race.submit([{ id }], { checkIds });
  await race.pass(5 * MINUTE_MS);
  expect(startedRuns(race), `seed ${seed}`).toEqual(IDS.map((id) => `${id}.1`).sort());
  for (let n = 0; n < 4; n++)
    race.retry(pick(rng, [['a'], ['a', 'b'], ['arr-2'], ['arr-1', 'arr-2']]) ?? [], conditions());
  await race.pass(10 * MINUTE_MS);
  return race;
}

it('runs no run twice when commands race, pause, and die at any request', async () => {
  const ends = new Set<string>();
  for (let seed = 1; seed <= 200; seed++) {
    const race = await play(seed);
    expect(startedRuns(race), `seed ${seed}`).toEqual([...new Set(startedRuns(race))]);
    expect(race.s3.under(OPEN), `seed ${seed}`).toEqual([]);
    for (const { number, end, runs: planned, pausesAt } of race.commands) {
      const place = `seed ${seed}, command ${number}`;
      const own = race.started.filter(({ memoryMiB }) => memoryMiB === number).map(taskKey);
      ends.add(end);
      expect(end, place).not.toBe('running');
      if (end === 'put') expect(own.sort(), place).toEqual(planned.toSorted());
      if (end === 'refused') expect(own, place).toEqual([]);
      if (end === 'failed') expect(pausesAt, place).toBeDefined();
    }
  }
  expect([...ends]).toEqual(expect.arrayContaining(['put', 'refused', 'dead']));
});

it('finds a second run if commands do not reserve their IDs', async () => {
  const playAll = async (): Promise<void> => {
    for (let seed = 1; seed <= 15; seed++) await play(seed, false);
  };
  await expect(playAll()).rejects.toThrow(/seed \d+: expected/);
});

it.each(FILES.map((file) => [JSON.stringify(file), file] as const))(
  'accepts exactly one of four submissions of %s',
  async (_, file) => {
    const race = new Race(1);
    const commands = [0, 0, 0, 50_000].map((uploadMs) => race.submit(file, { uploadMs }));
    await race.pass(2 * MINUTE_MS);
    expect(commands.map(({ end }) => end).sort()).toEqual(['put', 'refused', 'refused', 'refused']);
    expect(race.s3.under(RESERVATIONS)).toEqual([]);
  },
);

it('accepts exactly one of three retries', async () => {
  const race = new Race(1);
  race.submit([{ id: 'a' }]);
  await race.pass(MINUTE_MS);
  const commands = [0, 0, 50_000].map((uploadMs) => race.retry(['a'], { uploadMs }));
  await race.pass(2 * MINUTE_MS);
  expect(commands.map(({ end }) => end).sort()).toEqual(['put', 'refused', 'refused']);
  expect(startedRuns(race)).toEqual(['a.1', 'a.2']);
});

it('adds the missing members to an array that an equal submission has created during the upload', async () => {
  const race = new Race(1);
  const slow = race.submit([{ id: 'arr', array: '0-2' }], { uploadMs: 20_000 });
  race.submit([{ id: 'arr', array: '0-1' }], { startMs: 10_000 });
  await race.pass(2 * MINUTE_MS);
  expect(slow).toMatchObject({ end: 'put', runs: ['arr-2.1'] });
  expect(startedRuns(race)).toEqual(['arr-0.1', 'arr-1.1', 'arr-2.1']);
});

it('refuses an array whose ID a single task has taken during the upload', async () => {
  const race = new Race(1);
  const slow = race.submit([{ id: 'a', array: '0-2' }], { uploadMs: 20_000 });
  race.submit([{ id: 'a' }], { startMs: 10_000 });
  await race.pass(2 * MINUTE_MS);
  expect([slow.end, startedRuns(race)]).toEqual(['refused', ['a.1']]);
});

it('adds a fixed number of requests to a file of many tasks', async () => {
  const race = new Race(1, 0);
  const command = race.submit(Array.from({ length: 300 }, (_, n) => ({ id: `t${n}` })));
  await race.pass(MINUTE_MS);
  expect(command.end).toBe('put');
  expect(command.requests).toBeLessThan(330);
});
