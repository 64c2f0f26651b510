/** What the worker does when a checkpoint is not saved. */
import { describe, expect, it } from 'vitest';
import { parseUnsavedReport } from '../../../../tasks/queue/checkpoints/unsaved.ts';
import { Scene } from '../scene.ts';

const reports = ({ s3 }: Scene) =>
  s3.under('tasks/unsaved/').map((key) => parseUnsavedReport(s3.objects.get(key)?.body ?? ''));
const notes = (scene: Scene): string[] => scene.effects('note-task').map(({ text }) => text);
const fail = (scene: Scene, isBlocked = false): void =>
  scene.send({ type: 'save-failed', ...scene.execution, why: 'no luck', isBlocked });

describe('a missed interval', () => {
  it('is reported once in the lease, the log, and the bucket, until a save succeeds', () => {
    const scene = new Scene();
    for (const ms of [600_000, 150_000]) {
      scene.pass(ms);
      fail(scene);
    }
    scene.pass(150_000);
    expect(scene.lease.saveProblem).toBe('no luck');
    expect(reports(scene)).toMatchObject([{ ok: true, value: { id: 'a', seq: 0, problem: 'no luck' } }]);
    scene.saved();
    expect(scene.lease.saveProblem).toBeNull();
    expect(notes(scene)).toEqual(['The checkpoint is not saved: no luck.', 'The checkpoint is saved.']);
    scene.pass(600_000);
    fail(scene);
    expect(reports(scene)).toMatchObject([{}, { value: { seq: 3 } }]);
  });

  it('is not reported if a save fails early and succeeds within the interval', () => {
    const scene = new Scene();
    scene.mark();
    scene.pass(300_000);
    fail(scene);
    scene.pass(150_000);
    scene.saved();
    scene.pass(500_000);
    expect([...notes(scene), ...reports(scene)]).toEqual([]);
  });

  it.each([
    ['before', 0],
    ['after', 60_000],
  ])('names the files of a slow save, if the host reports them %s the save is overdue', (_, delayMs) => {
    const scene = new Scene();
    scene.pass(1_180_000 + delayMs);
    const files = { count: 5_000, bytes: 5_120_000, largest: 'log' };
    scene.send({ type: 'save-begun', ...scene.execution, seq: 1, files });
    scene.send({ type: 'save-begun', ...scene.execution, seq: 7, files: { ...files, count: 1 } });
    scene.pass(60_000);
    expect(scene.lease.saveProblem).toMatch(
      /^saving it takes longer than 10m for 5,?000 files \(4.9 MiB\), such as log. Change less between saves, or write fewer files$/,
    );
  });

  it.each([2_000, 30_000])('does not blame the node in an outage of S3, with an interval of %i ms', (intervalMs) => {
    const scene = new Scene({ checkpoint: { folder: 'state', intervalMs, notify: { by: 'none' } } });
    scene.pass(1_000);
    scene.isUnavailable = () => true;
    scene.pass(80_000);
    const problem = { why: 'not enough time for state (1 B)', remedy: 'That is little, so check the load of the node' };
    scene.send({ type: 'save-failed', ...scene.execution, ...problem });
    expect(notes(scene).length).toBeGreaterThan(0);
    for (const text of notes(scene))
      expect(text).toMatch(/(longer than .*|for state \(1 B\)), because the node's requests to S3|no response/);
    expect(notes(scene).join()).not.toContain('load');
  });

  it('is reported for an upload that hangs', () => {
    const scene = new Scene();
    scene.pass(1_180_000);
    expect(notes(scene)).toEqual([]);
    scene.pass(60_000);
    expect(scene.lease.saveProblem).toMatch(/saving it takes longer than 10m/);
    fail(scene);
    scene.pass(150_000);
    fail(scene);
    expect(notes(scene)).toEqual([expect.stringContaining('takes longer'), 'The checkpoint is not saved: no luck.']);
  });

  it('is reported for changed files without a new marker, but not for a task that only computes', () => {
    const scene = new Scene();
    scene.mark();
    scene.pass(300_000);
    scene.saved();
    scene.size(0);
    scene.pass(1_800_000);
    scene.size(5);
    scene.pass(590_000);
    scene.size(6);
    expect(notes(scene)).toEqual([]);
    scene.pass(10_000);
    expect(notes(scene)).toEqual([expect.stringContaining('has neither saved nor replaced its marker')]);
  });
});

describe('the final save of a drain', () => {
  function stopped(): Scene {
    const scene = new Scene({ checkpoint: { folder: 'state', intervalMs: 600_000, notify: { by: 'none' } } });
    scene.leave();
    while (scene.effects('stop-task').length === 0) scene.pass(1_000);
    scene.exit(0);
    return scene;
  }

  it('is repeated after a pause while time remains', () => {
    const scene = stopped();
    fail(scene);
    expect(scene.effects('save-task')).toHaveLength(1);
    scene.pass(1_000);
    scene.saved();
    expect(scene.lease).toMatchObject({ state: 'free', checkpoint: { seq: 2 } });
  });

  it('is not repeated if the folder is to blame', () => {
    const scene = stopped();
    fail(scene, true);
    expect(scene.lease).toMatchObject({ state: 'free', checkpoint: null });
  });
});
