import { describe, expect, it } from 'vitest';
import { evaluateRehearsal } from '../../src/checks/checks.ts';
import { type TaskCheckId, taskFindings } from '../../src/tasks/checks.ts';
import type { TaskFacts } from '../../src/tasks/facts.ts';
import { tasksJson, tasksText } from '../../src/tasks/report.ts';
import { goodEvents, timelineOf } from '../story.ts';
import { attempt, execution, goodFacts, goodWrites, lease, write } from './facts.ts';

const broken = (facts: TaskFacts): TaskCheckId[] => {
  const findings = taskFindings(facts);
  return (Object.keys(findings) as TaskCheckId[]).filter((id) => (findings[id]?.because.length ?? 0) > 0);
};
const reasons = (facts: TaskFacts, id: TaskCheckId): string => taskFindings(facts)[id]?.because.join('; ') ?? '';

describe('task checks', () => {
  it('pass for a good run, and are part of the report', () => {
    expect(broken(goodFacts())).toEqual([]);
    const report = evaluateRehearsal(timelineOf(goodEvents(), { tasks: goodFacts(), traffic: null }));
    expect(report.passed).toBe(true);
    expect(report.traffic).toBeNull();
    const ids = report.checks.map(({ id }) => id);
    for (const id of ['tasks-once', 'stale-holder', 'slots-refilled']) expect(ids).toContain(id);
    // Without requests, their checks do not apply.
    const skipped = report.checks.filter(({ state }) => state === 'skip').map(({ id }) => id);
    for (const id of ['no-failed-request', 'outage-bounded', 'deregister-first']) expect(skipped).toContain(id);
    const figure = (id: TaskCheckId): string => report.checks.find((one) => one.id === id)?.figure ?? '';
    expect(figure('tasks-once')).toBe('2 of 2');
    expect(figure('results-right')).toBe('2 of 2');
    // 15 steps of 100 ms of 21.5 s. Three executions ended early, and each allows 3 s.
    expect(figure('redone-bounded')).toMatch(/^6\.98% of 21\.5 s \(limit 41\.86% for 3 ended executions/);
    expect(figure('stale-holder')).toContain('2 tasks moved after a lease expired, 2 from resumed nodes (1');
  });

  it('are formatted as text and JSON', () => {
    const text = tasksText(goodFacts());
    for (const part of [
      '2 of 2 tasks done',
      'executions: 5; interrupted tasks: 2 (handed off once',
      '67% less',
      'one.1 (3 nodes)',
    ]) {
      expect(text).toContain(part);
    }
    expect(JSON.parse(JSON.stringify(tasksJson(goodFacts())))).toMatchObject({ done: 2, redoneMs: 1_500, faults: [] });
  });

  it('are skipped when they do not apply', () => {
    const calm = goodFacts({
      tasks: goodFacts().tasks.map((one) => ({ ...one, result: null, steps: null })),
      executions: [],
      writes: [],
      records: ['one', 'two'].map((id) => ({
        task: `${id}.1`,
        lease: lease(id, 'done', 1, { attempts: [attempt(1, 'i-a', 'done')] }),
      })),
    });
    const { 'tasks-once': once, ...others } = taskFindings({ ...calm, records: calm.records });
    expect(once?.figure).toBe('2 of 2');
    expect(others['results-right']).toBeNull();
    expect(others['no-torn-checkpoint']).toBeNull();
    expect(others['redone-bounded']).toBeNull();
  });
});

describe('each task check fails for', () => {
  it('a task that completes twice by its lease', () => {
    const writes = [...goodWrites(), write(20_000, 'i-b', 'one', 'done', 4, { nonce: 'again' })];
    expect(broken(goodFacts({ writes }))).toEqual(['tasks-once', 'stale-holder']);
    expect(reasons(goodFacts({ writes }), 'tasks-once')).toBe('one.1 completed 2 times');
  });

  it('a task that completes twice by its records', () => {
    const again = { task: 'one.1', lease: lease('one', 'done', 2, { nonce: 'other' }) };
    const facts = goodFacts({ records: [...goodFacts().records, again] });
    expect(reasons(facts, 'tasks-once')).toBe('one.1 completed 2 times');
    expect(broken(facts)).toContain('stale-holder');
  });

  it('not for a record that was written twice', () => {
    const [first] = goodFacts().records;
    expect(broken(goodFacts({ records: [...goodFacts().records, ...(first === undefined ? [] : [first])] }))).toEqual(
      [],
    );
  });

  it('a lost task', () => {
    const records = goodFacts().records.slice(1);
    const gone = goodFacts({ records, writes: goodWrites().filter(({ task }) => task !== 'one.1') });
    expect(broken(gone)).toEqual(['tasks-once']);
    expect(reasons(gone, 'tasks-once')).toBe('one.1 is missing from S3');
    expect(reasons(goodFacts({ records }), 'tasks-once')).toBe('one.1 completed, but its record is missing');
    const waits = { ...gone, openLeft: ['one.1'], allEndedMs: null };
    expect(reasons(waits, 'tasks-once')).toBe('one.1 did not complete within 60.0 s');
  });

  it('a task that has ended but is still in the queue', () => {
    expect(reasons(goodFacts({ openLeft: ['two.1'] }), 'tasks-once')).toBe('two.1 has ended but is still in the queue');
  });

  it('a failed example task, but not for a failed task of the user', () => {
    const failed = {
      task: 'one.1',
      lease: lease('one', 'failed', 3, { nonce: 'end', attempts: [{ ...attempt(3, 'i-c', 'failed'), exitCode: 3 }] }),
    };
    const writes = goodWrites().map((w) =>
      w.type === 'lease' && w.task === 'one.1' && w.state === 'done' ? { ...w, state: 'failed' as const } : w,
    );
    const facts = goodFacts({ writes, records: [failed, ...goodFacts().records.slice(1)] });
    expect(reasons(facts, 'tasks-once')).toBe('one.1 failed, exit code 3');
    const users = { ...facts, tasks: facts.tasks.map((one) => ({ ...one, result: null, steps: null })) };
    expect(taskFindings(users)['tasks-once']).toEqual({ figure: '1 of 2, 1 failed', because: [] });
  });

  it('a wrong or missing result', () => {
    const [one, two] = goodFacts().records;
    if (one === undefined || two === undefined) throw new Error('two records');
    const with_ = (tail: string) => goodFacts({ records: [{ ...one, lease: { ...one.lease, tail } }, two] });
    expect(broken(with_(`result ${'0'.repeat(64)}\n`))).toEqual(['results-right']);
    expect(reasons(with_('bye'), 'results-right')).toBe('the result of one.1 is missing');
  });

  it('an inconsistent checkpoint', () => {
    const torn = { ...execution('two', 12_000, 0, 0), state: 'torn' as const };
    expect(broken(goodFacts({ executions: [...goodFacts().executions, torn] }))).toEqual(['no-torn-checkpoint']);
  });

  it('redone work beyond the checkpoint interval', () => {
    const wasted = [execution('two', 100, 0, 99), execution('two', 200, 0, 99), ...goodFacts().executions];
    expect(broken(goodFacts({ executions: wasted }))).toEqual(['redone-bounded']);
    // Node b resumes after its lease expired, and completes the last steps before its agent stops the task.
    const last = [execution('two', 1_100, 0, 100), execution('two', 11_100, 90, 100)];
    const others = goodFacts().executions.filter(({ task }) => task === 'one.1');
    expect(taskFindings(goodFacts({ executions: [...others, ...last] }))['redone-bounded']?.figure).toContain(
      'for 3 ended executions',
    );
    const restarted = goodFacts().executions.map((e) => (e.from === 45 ? { ...e, from: 0 } : e));
    expect(broken(goodFacts({ executions: restarted }))).toEqual([]);
  });
});

describe('stale holder', () => {
  const spoiled = (...more: readonly Parameters<typeof write>[]): TaskFacts =>
    goodFacts({ writes: [...goodWrites(), ...more.map((args) => write(...args))].sort((a, b) => a.atMs - b.atMs) });

  it.each([
    ['renews what another holds', [11_500, 'i-b', 'two', 'held', 1], 'wrote fencing token 1 after 2'],
    ['completes what another holds', [11_500, 'i-b', 'two', 'done', 2], 'over the lease of i-c'],
    ['writes after the end', [15_250, 'i-b', 'two', 'free', 3], 'after its end (done'],
    ['takes what is fresh', [12_000, 'i-a', 'two', 'held', 3], 'over the lease of i-c, 1000 ms old'],
  ] as const)('that %s is reported', (_, args, reason) => {
    const [atMs, by, id, state, fencingToken] = args;
    const facts = spoiled([atMs, by, id, state, fencingToken, { nonce: 'stale' }]);
    expect(broken(facts)).toContain('stale-holder');
    expect(reasons(facts, 'stale-holder')).toContain(reason);
  });

  it.each([
    ['a checkpoint of the new holder', { type: 'checkpoint', fencingToken: 2 }, 'changed a checkpoint of i-c'],
    [
      'the checkpoint in the lease',
      { type: 'checkpoint-deleted', fencingToken: 1, manifest: 'two/1/1.json' },
      'deleted the checkpoint in the lease',
    ],
    ['the lease', { type: 'lease-deleted' }, 'deleted the lease that i-c held'],
    ['the queue', { type: 'open-deleted' }, 'from the queue before its end'],
  ] as const)('that changes %s is reported', (_, what, reason) => {
    const at = goodWrites().findIndex(({ atMs }) => atMs === 14_000);
    const writes = goodWrites();
    // The new holder still uses the checkpoint of the previous one.
    const held = write(11_200, 'i-c', 'two', 'held', 2, { checkpoint: 'two/1/1.json', nonce: 'n2b' });
    writes.splice(at, 0, held, { atMs: 12_000, by: 'i-b', task: 'two.1', ...what });
    expect(reasons(goodFacts({ writes }), 'stale-holder')).toContain(reason);
  });

  it('may still write with its own fencing token', () => {
    const writes = goodWrites();
    writes.splice(9, 0, { atMs: 12_000, by: 'i-b', task: 'two.1', type: 'checkpoint', fencingToken: 1 });
    expect(broken(goodFacts({ writes }))).toEqual([]);
  });

  it('is reported when a record does not match the lease', () => {
    const stranger = { task: 'one.1', lease: lease('one', 'canceled', 9) };
    expect(broken(goodFacts({ records: [...goodFacts().records, stranger] }))).toEqual(['stale-holder']);
  });
});
