import { describe, expect, it } from 'vitest';
import type { AnyCall, AnyOutcome } from '../../../core/fallback/port.js';
import { renewWorkdirs } from '../../../core/fallback/workdirs.js';
import { arrayParts } from '../../../core/tasks/queue/arrays.js';
import { openKey, WORKDIRS, workdirKey } from '../../../core/tasks/queue/keys.js';
import type { TaskSpec } from '../../../core/tasks/queue/task.js';
import { NEVER, wallMs } from '../../../core/time.js';
import { specOf } from '../../tools/client/tasks/fake-queue.js';
import { at } from '../fixtures.js';
import { ok, play } from './play.js';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
/** The lifecycle rule with the shortest `taskRetention`. */
const EXPIRES_MS = 15 * DAY;

const digest = (name: string): string => name.repeat(64);

/** A bucket whose lifecycle rule deletes archives as early as it may. */
class World {
  readonly objects = new Map<string, { readonly body: string; readonly writtenMs: number }>();
  nowMs: number = at(0).wallMs;
  denied: AnyCall['op'] | null = null;

  put(key: string, body: string, ageMs = 0): void {
    this.objects.set(key, { body, writtenMs: this.nowMs - ageMs });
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
      for (const [key, { writtenMs }] of this.objects) {
        if (key.startsWith(WORKDIRS) && this.nowMs - writtenMs >= EXPIRES_MS) this.objects.delete(key);
      }
      expect(this.run().result).toBeNull();
    }
  }

  run(untilMs = NEVER) {
    const clock = (ms: number) => ({ ...at(ms), wallMs: wallMs(this.nowMs) });
    return play(renewWorkdirs('b', untilMs), (call) => this.#answer(call), clock);
  }

  #answer(call: AnyCall): AnyOutcome {
    if (call.op === this.denied) return { ok: false, error: { kind: 'throttle', code: 'SlowDown', message: '' } };
    switch (call.op) {
      case 'readObject':
        return ok(this.objects.get(call.key)?.body ?? null);
      case 'putObject':
      case 'renewObject':
        this.put(call.key, 'body' in call ? call.body : 'zip');
        return ok(null);
      case 'findObjects': {
        const all = [...this.objects]
          .filter(([key]) => key.startsWith(call.prefix) && key > call.after)
          .map(([key, { body, writtenMs }]) => ({ key, writtenMs, bytes: body.length }))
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
    const renewed = () => world.objects.get(workdirKey(digest('b')))?.writtenMs === world.nowMs;
    expect(world.run(at(3_000).nowMs).result).toBeNull();
    expect(renewed()).toBe(false);
    world.denied = 'renewObject';
    expect(world.run().result?.code).toBe('SlowDown');
    world.denied = null;
    expect(world.run().ops.length).toBeLessThan(30);
    expect(renewed()).toBe(true);
  });
});
