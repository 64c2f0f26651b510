import { leaseOf, specOf } from '@synkti/jobs/test/tasks/fake-queue';
import { describe, expect, it } from 'vitest';
import type { CloudErrorKind } from '../../cloud/calls.ts';
import type { AnyCall, AnyOutcome, ClusterEvent, Journal } from '../../cloud/fallback-calls.ts';
import { publishTaskEvents } from '../../fallback/publish.ts';
import { unsavedKey, writeUnsavedReport } from '../../tasks/queue/checkpoints/unsaved.ts';
import { journalKey } from '../../tasks/queue/keys.ts';
import { idleReportKey, writeIdleReport } from '../../tasks/queue/reports/idleness.ts';
import type { Lease } from '../../tasks/queue/task.ts';
import { NEVER, wallMs } from '../../time.ts';
import { at } from '../fixtures.ts';
import { ok, play } from './play.ts';

const ORIGIN = { bucket: 'b', cluster: 'web', clusterUid: 'e1' };
const START = at(0).wallMs;
const MINUTE = 60_000;

const record = (id: string, state: Lease['state'] = 'done'): string => {
  const spec = specOf(id, { environment: { TOKEN: 'secret-value' } });
  return `${JSON.stringify({ spec, lease: leaseOf(spec, state, { tail: 'secret-value' }) })}\n`;
};

/** A bucket with journals, and EventBridge. */
class World {
  readonly objects = new Map<string, string>();
  readonly journals: Journal[] = [];
  sent: readonly ClusterEvent[] = [];
  fails: CloudErrorKind | null = null;

  /** @param lateMs how long after the time in its key the journal is written */
  write(agoMs: number, body: string, lateMs = 0): void {
    const modifiedMs = wallMs(START - agoMs);
    const key = journalKey(wallMs(modifiedMs - lateMs), 'i-1', this.journals.length);
    this.journals.push({ key, modifiedMs, bytes: body.length });
    this.objects.set(key, body);
  }

  run(untilMs = NEVER) {
    this.sent = [];
    const { result, ops } = play(publishTaskEvents(ORIGIN, untilMs), (call) => this.#answer(call));
    return { error: result?.kind ?? null, ids: this.sent.map(({ id }) => id), ops };
  }

  #answer(call: AnyCall): AnyOutcome {
    switch (call.op) {
      case 'readObject':
        return ok(this.objects.get(call.key) ?? null);
      case 'putObject':
        this.objects.set(call.key, call.body);
        return ok(null);
      case 'createMarker':
        if (this.objects.has(call.key)) return { ok: false, error: { kind: 'conflict', code: 'x', message: 'x' } };
        this.objects.set(call.key, '');
        return ok(null);
      case 'readMarker':
        return ok(START);
      case 'findObjects': {
        const objects = this.journals
          .filter(({ key }) => key.startsWith(call.prefix) && key > call.after)
          .sort((a, b) => (a.key < b.key ? -1 : 1));
        return ok({ objects: objects.slice(0, call.limit), more: objects.length > call.limit });
      }
      case 'publish':
        if (this.fails !== null) return { ok: false, error: { kind: this.fails, code: 'x', message: 'x' } };
        expect(call.events.length).toBeLessThanOrEqual(10);
        this.sent = [...this.sent, ...call.events];
        return ok(null);
      default:
        throw new Error(`unexpected call ${call.op}`);
    }
  }
}

describe('the events of tasks', () => {
  it('name a lack of memory, without the output that precedes it on its line', () => {
    const spec = specOf('big');
    const tail = 'secret-value\rthe task used more than its memory of 512 MiB\n';
    const world = new World();
    world.write(MINUTE, JSON.stringify({ spec, lease: leaseOf(spec, 'failed', { tail }) }));
    world.run();
    expect(world.sent).toMatchObject([{ name: 'TaskFailed', detail: { cause: 'out of memory', memoryMiB: 512 } }]);
    expect(JSON.stringify(world.sent)).not.toContain('secret-value');
  });

  it('are published once for completed and failed tasks', () => {
    const world = new World();
    world.write(MINUTE, record('a') + record('b', 'failed') + record('c', 'canceled'));
    expect(world.run().ids).toEqual(['TaskCompleted-a.1', 'TaskFailed-b.1']);
    expect(world.run()).toMatchObject({
      error: null,
      ids: [],
      ops: ['readObject', 'findObjects', 'readObject', 'findObjects'],
    });
  });

  it('are published once for a missed checkpoint', () => {
    const world = new World();
    const report = { id: 'a', run: 1, fencingToken: 2, seq: 7, unsavedMs: 600_000, problem: 'SlowDown' };
    const key = unsavedKey(START - MINUTE, report);
    world.journals.push({ key, modifiedMs: wallMs(START - MINUTE), bytes: 100 });
    world.objects.set(key, writeUnsavedReport(report));
    expect(world.run().ids).toEqual(['TaskCheckpointMissed-a.1-2-7']);
    expect(world.sent[0]?.detail).toMatchObject({ task: 'a', run: 1, problem: 'SlowDown', unsavedMs: 600_000 });
    expect(world.run().ids).toEqual([]);
  });

  it('are published once for the idle members of an array, and again for another kind or date', () => {
    const world = new World();
    const reports = [
      ['a-0', 'quiet', 0],
      ['a-1', 'quiet', 0],
      ['a-2', 'gpu', 0],
      ['a-3', 'quiet', 1],
    ] as const;
    for (const [id, kind, day] of reports) {
      const idle = { kind, sinceMs: wallMs(Date.UTC(2026, 4, 1 + day, 8)) };
      const execution = { id, run: 1, fencingToken: 1, array: 'a', idle };
      const key = idleReportKey(START - MINUTE, execution);
      world.journals.push({ key, modifiedMs: wallMs(START - MINUTE), bytes: 100 });
      world.objects.set(key, writeIdleReport(execution));
    }
    const ids = ['quiet-2026-05-01', 'gpu-2026-05-01', 'quiet-2026-05-02'].map((end) => `TaskIdle-a.1-${end}`);
    expect(world.run()).toMatchObject({ error: null, ids });
    expect(world.sent[1]?.detail).toMatchObject({
      message: 'Task a-2 has not used its GPU since 2026-05-01 08:00:00 UTC. Other tasks of a may be idle too.',
      task: 'a-2',
      run: 1,
      array: 'a',
      kind: 'gpu',
      idleSinceTime: '2026-05-01T08:00:00.000Z',
    });
    expect(world.run().ids).toEqual([]);
  });

  it('contain no variables and no output', () => {
    const world = new World();
    world.write(MINUTE, record('a', 'failed'));
    world.run();
    expect(world.sent).toMatchObject([
      { name: 'TaskFailed', detail: { version: 1, id: 'e1/TaskFailed-a.1', cluster: 'web', task: 'a', run: 1 } },
    ]);
    expect(JSON.stringify(world.sent)).not.toContain('secret-value');
  });

  it('include those of late journals, and leave the newest ones to the next run', () => {
    const world = new World();
    world.write(10 * MINUTE, record('a'));
    world.write(2 * MINUTE, record('late'), 10 * MINUTE);
    world.write(5_000, record('new'));
    expect(world.run().ids).toEqual(['TaskCompleted-a.1', 'TaskCompleted-late.1']);
    world.write(MINUTE, record('b'), 12 * MINUTE);
    expect(world.run().ids).toEqual(['TaskCompleted-b.1']);
  });

  it('are published by the next run when EventBridge fails or the time ends', () => {
    const world = new World();
    for (let n = 0; n < 12; n++) world.write((20 - n) * MINUTE, record(`t${n}`).repeat(n === 0 ? 11 : 1));
    world.fails = 'throttle';
    expect(world.run()).toMatchObject({ error: 'throttle', ids: [] });
    world.fails = null;
    expect(world.run(at(250).nowMs).ids).toHaveLength(15);
    expect(world.run().ids).toEqual(['t5', 't6', 't7', 't8', 't9', 't10', 't11'].map((id) => `TaskCompleted-${id}.1`));
  });

  it('skip journals that are invalid or too large', () => {
    const world = new World();
    world.write(3 * MINUTE, 'x\n{}\n');
    world.write(2 * MINUTE, record('large').padEnd(4_000_001));
    world.write(MINUTE, record('a'));
    expect(world.run()).toMatchObject({ error: null, ids: ['TaskCompleted-a.1'] });
  });
});
