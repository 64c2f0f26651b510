/** How the worker tells the user about an idle task. test/dst/stories/hanging-tasks.txt plays this in whole clusters. */
import { expect, it } from 'vitest';
import { parseUnsavedReport } from '../../../../tasks/queue/checkpoints/unsaved.ts';
import { parseIdleList, parseIdleReport } from '../../../../tasks/queue/reports/idleness.ts';
import { Scene } from '../scene.ts';

const LIST = 'tasks/logs/idle/i-1';

function pass(scene: Scene, minutes: number, hasWritten = false): void {
  for (let left = minutes; left > 0; left--) {
    scene.pass(60_000);
    scene.send({ type: 'task-activity', ...scene.execution, sample: { hasWritten, cpuMs: 0, gpuPercents: [] } });
  }
}

const notes = (scene: Scene): string[] => scene.effects('add-note').map(({ text }) => text);
const reports = ({ s3 }: Scene): string[] => s3.under('tasks/unsaved/').map((key) => s3.objects.get(key)?.body ?? '');

function idleScene(): Scene {
  const scene = new Scene({ checkpoint: null });
  pass(scene, 31);
  return scene;
}

it('writes a note, a report, and the list, and leaves the program and its log alone', () => {
  const scene = idleScene();
  const execution = { id: 'a', run: 1, fencingToken: 1, idle: { kind: 'quiet' } };
  expect(parseIdleList(scene.s3.objects.get(LIST)?.body ?? '')).toMatchObject({ value: [execution] });
  expect(reports(scene).map(parseIdleReport)).toMatchObject([{ value: execution }]);
  // The reconciler of an earlier release must not take it for a missed checkpoint.
  expect(reports(scene).map(parseUnsavedReport)).toMatchObject([{ ok: false }]);
  pass(scene, 1, true);
  expect(scene.s3.objects.has(LIST)).toBe(false);
  expect(notes(scene)).toEqual([
    expect.stringMatching(/^The task may hang: .* from 2026-.* to 2026-.* UTC. Synkti does not stop it.$/),
    expect.stringMatching(/^The task became active again at /),
  ]);
  expect([...scene.effects('stop-task'), ...scene.effects('note-task')]).toEqual([]);
});

it('renews the list once an hour, and sends no further report', () => {
  const scene = idleScene();
  pass(scene, 125);
  const writes = scene.effects('store').filter(({ call }) => call.op === 'put' && call.key === LIST);
  expect([writes.length, reports(scene).length, notes(scene).length]).toEqual([3, 1, 1]);
});

it('lists each warning of a task that wakes up now and then, but announces only three', () => {
  const scene = idleScene();
  for (let round = 0; round < 4; round++) {
    pass(scene, 1, true);
    pass(scene, 31);
    expect(scene.s3.objects.has(LIST)).toBe(true);
  }
  expect([reports(scene).length, notes(scene).length]).toEqual([3, 6]);
});

it('deletes the list when the task ends', () => {
  const scene = idleScene();
  scene.exit(0);
  scene.pass(15_000);
  expect(scene.s3.objects.has(LIST)).toBe(false);
});
