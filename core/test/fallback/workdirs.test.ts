import { specOf } from '@synkti/jobs/test/tasks/fake-queue';
import { describe, expect, it } from 'vitest';
import type { AnyCall, AnyOutcome } from '../../cloud/fallback-calls.ts';
import { renewWorkdirs } from '../../fallback/workdirs.ts';
import { arrayParts } from '../../tasks/queue/arrays/arrays.ts';
import { localDataUrl } from '../../tasks/queue/data/data-urls.ts';
import { listingKey, PIECES, pieceKey } from '../../tasks/queue/data/local-data.ts';
import { openKey, WORKDIRS, workdirKey } from '../../tasks/queue/keys.ts';
import type { TaskSpec } from '../../tasks/queue/task.ts';
import { NEVER, wallMs } from '../../time.ts';
import { at } from '../fixtures.ts';
import { ok, play } from './play.ts';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
/** The lifecycle rule with the shortest `taskRetention`. */
const EXPIRES_MS = 15 * DAY;

const digest = (name: string): string => name.repeat(64);

/** A bucket whose lifecycle rule deletes archives as early as it may. */
class World {
  readonly objects = new Map<string, { readonly body: string; readonly modifiedMs: number }>();
  nowMs: number = at(0).wallMs;
  denied: AnyCall['op'] | null = null;

  put(key: string, body: string, ageMs = 0): void {
    this.objects.set(key, { body, modifiedMs: this.nowMs - ageMs });
  }

  task(id: string, archive: string): TaskSpec {
    return specOf(id, { submittedMs: wallMs(this.nowMs), workdir: { sha256: digest(archive), bytes: 1 } });
  }

  submit(id: string, archive: string): string {
    const spec = this.task(id, archive);
    this.put(openKey(spec), JSON.stringify(spec));
    return openKey(spec);
  }

  get archives(): string {
    return [...this.objects.keys()].flatMap((key) => (key.startsWith(WORKDIRS) ? key[WORKDIRS.length] : [])).join('');
  }

  /** Runs the reconciler once an hour. */
  pass(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; this.nowMs += HOUR) {
      for (const [key, { modifiedMs }] of this.objects) {
        if (key.startsWith(WORKDIRS) && this.nowMs - modifiedMs >= EXPIRES_MS) this.objects.delete(key);
      }
      expect(this.run().result).toBeNull();
    }
  }

  run(untilMs = NEVER) {
    const clock = (ms: number) => ({ ...at(ms), wallMs: wallMs(this.nowMs) });
    return play(renewWorkdirs('b', untilMs), (call) => this.#answer(call), clock);
  }

  /** Runs the reconciler with the time for about this many calls. */
  runBriefly(calls: number) {
    let count = 0;
    const answer = (call: AnyCall): AnyOutcome => {
      count++;
      return this.#answer(call);
    };
    return play(renewWorkdirs('b', at(calls).nowMs), answer, () => ({ ...at(count), wallMs: wallMs(this.nowMs) }));
  }

  #answer(call: AnyCall): AnyOutcome {
    if (call.op === this.denied) return { ok: false, error: { kind: 'throttle', code: 'SlowDown', message: '' } };
    switch (call.op) {
      case 'readObject':
        return ok(this.objects.get(call.key)?.body ?? null);
      case 'putObject':
      case 'renewObject':
        this.put(call.key, 'body' in call ? call.body : (this.objects.get(call.key)?.body ?? ''));
        return ok(null);
      case 'findObjects': {
        const all = [...this.objects]
          .filter(([key]) => key.startsWith(call.prefix) && key > call.after)
          .map(([key, { body, modifiedMs }]) => ({ key, modifiedMs, bytes: body.length }))
          .sort((a, b) => (a.key < b.key ? -1 : 1));
        return ok({ objects: all.slice(0, call.limit), more: all.length > call.limit });
      }
      default:
        throw new Error(`unexpected call ${call.op}`);
    }
  }
}

describe('a working folder', () => {
  it('is renewed once, although there are too many others to list it', () => {
    const world = new World();
    for (let i = 0; i <= 20_000; i++) world.put(workdirKey(String(i).padStart(64, '0')), 'zip');
    world.put(workdirKey(digest('f')), 'zip', 14 * DAY - 7 * HOUR);
    for (const id of ['one', 'two']) world.submit(id, 'f');
    world.nowMs += 7 * HOUR;
    expect(world.run().calls.filter(({ op }) => op === 'renewObject')).toMatchObject([
      { key: workdirKey(digest('f')) },
    ]);
  });

  it('stays while a task or an array is open, outlives their records, and then expires', () => {
    const world = new World();
    // A client of 0.2 does not upload an archive of this age again.
    for (const name of 'abc') world.put(workdirKey(digest(name)), 'zip', 14 * DAY - 1);
    const open = [world.submit('train', 'a')];
    for (const [key, part] of arrayParts(world.task('sweep', 'b'), [0, 1])) {
      world.put(key, JSON.stringify(part));
      open.push(key);
    }
    world.put(openKey(specOf('damaged')), '{');
    world.pass(40 * DAY);
    expect(world.archives).toBe('ab');
    for (const key of open) world.objects.delete(key);
    world.pass(2 * DAY);
    expect(world.archives).toBe('ab');
    world.pass(EXPIRES_MS);
    expect(world.archives).toBe('');
  });

  it('costs one read in most runs, and no task is read while no archive is due', () => {
    const world = new World();
    world.put(workdirKey(digest('a')), 'zip');
    world.submit('train', 'a');
    world.nowMs += DAY;
    expect(world.run().ops).toEqual(['readObject', 'findObjects', 'putObject']);
    expect(world.run().ops).toEqual(['readObject']);
  });

  it('is found at the end of a queue that takes several runs, also after errors', () => {
    const world = new World();
    for (const name of 'ab') world.put(workdirKey(digest(name)), 'zip');
    for (let n = 0; n < 1_100; n++) world.submit(`early-${n}`, 'a');
    world.submit('last', 'b');
    world.nowMs += 8 * DAY;
    const renewed = () => world.objects.get(workdirKey(digest('b')))?.modifiedMs === world.nowMs;
    expect(world.run(at(3_000).nowMs).result).toBeNull();
    expect(renewed()).toBe(false);
    world.denied = 'renewObject';
    expect(world.run().result?.code).toBe('SlowDown');
    world.denied = null;
    expect(world.run().ops.length).toBeLessThan(30);
    expect(renewed()).toBe(true);
  });
});

describe('local data', () => {
  const hex = (number: number): string => number.toString(16).padStart(4, '0').repeat(16);

  /** Stores data whose pieces are as old as a submission may leave them, and returns the key of its task. */
  function submit(world: World, name: string, pieces: readonly string[], ageMs = 7 * DAY - 1): string {
    for (const piece of pieces) world.put(pieceKey(piece), 'piece', ageMs);
    world.put(listingKey(digest(name)), JSON.stringify({ files: [{ pieces }] }));
    const data = [localDataUrl({ listing: digest(name), content: digest(name), name })];
    const spec = specOf(name, { submittedMs: wallMs(world.nowMs), data });
    world.put(openKey(spec), JSON.stringify(spec));
    return openKey(spec);
  }
  const piecesIn = (world: World): string[] =>
    [...world.objects.keys()].flatMap((key) => (key.startsWith(PIECES) ? key.slice(PIECES.length) : [])).sort();

  it.each([1, 6, 7, 8, 20])('outlives the record of a task that is open for %i days, and then expires', (days) => {
    const world = new World();
    world.objects.delete(submit(world, 'a', [hex(1), hex(2)]));
    const open = submit(world, 'b', [hex(2), hex(3)]);
    world.pass(days * DAY);
    world.objects.delete(open);
    // The record lasts one day, and the reconciler may be days late.
    world.pass(6 * DAY);
    expect(piecesIn(world)).toEqual(expect.arrayContaining([hex(2), hex(3)]));
    expect(world.objects.has(listingKey(digest('b')))).toBe(true);
    world.pass(10 * DAY);
    expect(world.archives).toBe('');
  });

  it('is renewed over several runs and after errors, each piece once, and its listing last', () => {
    const world = new World();
    const all = Array.from({ length: 4_500 }, (_, number) => hex(number));
    for (const piece of all) world.put(pieceKey(piece), 'piece', 8 * DAY);
    const own = all.filter((_, index) => index % 3 === 0);
    submit(world, 'a', own);
    world.nowMs += DAY;
    world.denied = 'renewObject';
    expect(world.run().result).toMatchObject({ code: 'SlowDown' });
    world.denied = null;
    const runs = Array.from({ length: 30 }, () => world.runBriefly(100).calls);
    const renewed = runs.map((calls) => calls.flatMap((call) => (call.op === 'renewObject' ? call.key : [])));
    expect(renewed.filter(({ length }) => length > 0).length).toBeGreaterThan(10);
    expect(renewed.flat()).toEqual([...own.map(pieceKey), listingKey(digest('a'))]);
  });

  it('costs no copy of a young piece, and does not hide the working folders behind many pieces', () => {
    const world = new World();
    const pieces = Array.from({ length: 2_500 }, (_, number) => hex(number));
    submit(world, 'a', pieces, 0);
    world.nowMs += DAY;
    const { calls } = world.run();
    expect(calls.filter(({ op }) => op === 'renewObject')).toMatchObject([{ key: listingKey(digest('a')) }]);
    const listed = calls.flatMap((call) => (call.op === 'findObjects' ? call.prefix : []));
    expect(listed.filter((prefix) => prefix.startsWith(WORKDIRS))).toEqual([WORKDIRS, PIECES, PIECES, PIECES]);
  });
});
