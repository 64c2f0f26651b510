import { expect, it } from 'vitest';
import { leaseKey } from '../../../../tasks/queue/keys.ts';
import { isMovable, willBeMovable } from '../../../../tasks/queue/nodes/movable.ts';
import { countUnsettledTasks } from '../../../../tasks/worker/worker.ts';
import { Scene } from '../scene.ts';

const OF_RUN = { output: 'out', runPlace: {} };
const files = { files: 1, paths: ['out/best.pt'] };

function interrupted(spec: object, bytes = 1, hasNeighbor = false, hasOtherFiles = false): Scene {
  const scene = new Scene(spec);
  scene.keepsFilesAtOnce = false;
  if (hasNeighbor) scene.submit({ ...scene.spec, id: 'b' });
  scene.pass(60_000);
  scene.send({ type: 'files-at-risk', ...scene.execution, files, bytes });
  scene.mark();
  scene.leave();
  scene.exit(0, { hasOtherFiles });
  expect(scene.effects('keep-files')).toEqual([]);
  scene.saved();
  return scene;
}

it('releases the task before the rescue, and keeps the folder and the node until its end', () => {
  const scene = interrupted(OF_RUN);
  expect(scene.lease).toMatchObject({ state: 'free', checkpoint: { seq: 1 }, attempts: [{ filesAtRisk: files }] });
  expect(scene.effects('keep-files')).toMatchObject([{ reason: 'interruption' }]);
  const progress = () => [scene.effects('drop-task').length, countUnsettledTasks(scene.bench.state)];
  scene.send({ type: 'files-kept', ...scene.execution, fencingToken: 7 });
  expect(progress()).toEqual([0, 1]);
  scene.send({ type: 'files-kept', ...scene.execution });
  expect(progress()).toEqual([1, 0]);
});

it('follows an earlier deadline, and gives up if the host does not answer', () => {
  const scene = interrupted(OF_RUN);
  scene.leave(20_000);
  scene.pass(26_000);
  expect([scene.effects('keep-files').length, scene.effects('drop-task').length]).toEqual([2, 1]);
});

it.each([
  [1, 1],
  [1e9, 0],
])('starts a rescue of %i bytes %i times while another task has yet to save', (bytes, times) => {
  expect(interrupted(OF_RUN, bytes, true).effects('keep-files')).toHaveLength(times);
});

it('rescues the other files of any task that has saved, after the checkpoints of its neighbors', () => {
  expect(interrupted({}, 1, false, true).effects('keep-files')).toMatchObject([{ reason: 'move' }]);
  expect(interrupted({}, 1, true, true).effects('keep-files')).toEqual([]);
});

it.each([{ output: 'out' }, { ...OF_RUN, output: '.synkti-outcomes' }, { ...OF_RUN, output: 'state/out' }])(
  'rescues nothing of %j',
  (spec) => {
    const scene = interrupted(spec);
    expect([scene.effects('keep-files').length, scene.effects('drop-task').length]).toEqual([0, 1]);
  },
);

it('saves the last marked state of a task that is canceled, before its files', () => {
  const scene = new Scene();
  scene.mark();
  const canceled = { ...scene.lease, state: 'canceled', holder: null, keepsFiles: true, fencingToken: 2 };
  scene.s3.put('cli', leaseKey(scene.spec), JSON.stringify(canceled));
  scene.pass(30_000);
  scene.exit(143);
  expect(scene.effects('keep-files')).toEqual([]);
  scene.saved();
  expect(scene.effects('keep-files')).toMatchObject([{ reason: 'cancel', checkpoint: { seq: 1 } }]);
  expect(scene.effects('prune')).toEqual([]);
});

it.each(['task-can-save', 'task-marked'] as const)('lets a task move only after %s, and tells other nodes', (type) => {
  const scene = new Scene(OF_RUN);
  const views = () => [scene.effects('publish').at(-1)?.immovableTasks, isMovable(scene.spec, scene.lease)];
  expect(views()).toEqual([1, false]);
  scene.send({ type, ...scene.execution, progress: null } as never);
  scene.pass(30_000);
  expect(views()).toEqual([0, true]);
  const guessed = { ...scene.spec, checkpoint: { ...scene.spec.checkpoint, folder: '.synkti-checkpoint' } };
  expect([willBeMovable(scene.spec), willBeMovable(guessed as never)]).toEqual([true, false]);
});
