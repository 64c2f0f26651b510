/** What the worker says when the last state of a program stays unsaved. */
import { expect, it } from 'vitest';
import { leaseKey } from '../../../../tasks/queue/keys.ts';
import { Scene } from '../scene.ts';

const lines = (scene: Scene): string[] => scene.effects('note-task').map(({ text }) => text);
const OVERTAKEN =
  /^The last state of the checkpoint folder is not saved: overtaken\. The checkpoint lacks \d+s of work\.$/;

function marked(): Scene {
  const scene = new Scene({ retries: 0 });
  scene.pass(20_000);
  scene.mark();
  return scene;
}

it('says that a failed task has only the state of an older marker', () => {
  const scene = marked();
  scene.exit(1);
  scene.saved({ stateDoneMs: 5_000, whyOutdated: 'overtaken' });
  expect(scene.lease).toMatchObject({
    state: 'failed',
    checkpoint: { seq: 1 },
    attempts: [{ saveProblem: 'overtaken' }],
  });
  expect(lines(scene)).toEqual([expect.stringMatching(OVERTAKEN)]);
  expect(scene.lease.tail).toContain(lines(scene)[0]);
});

it('tries again after a failure if a regular save had only an older marker', () => {
  const scene = marked();
  scene.pass(300_000);
  scene.saved({ whyOutdated: 'overtaken' });
  scene.pass(5_000);
  scene.exit(1);
  scene.saved();
  expect(scene.lease).toMatchObject({ state: 'failed', checkpoint: { seq: 2 } });
  expect(lines(scene)).toEqual([]);
});

it.each([
  ['is stopped', 'free', true],
  ['has failed', 'failed', false],
])('says that the notice was too short for the upload of a task that %s', (_, state, isStopped) => {
  const scene = marked();
  if (isStopped) scene.leave();
  scene.exit(1);
  if (!isStopped) scene.leave();
  scene.send({ type: 'save-begun', ...scene.execution, seq: 1, files: { count: 1, bytes: 2 ** 30, largest: 'w' } });
  scene.pass(113_000);
  expect(scene.lease).toMatchObject({
    state,
    attempts: [{ saveProblem: expect.stringMatching(/too little time for w/) }],
  });
  expect(lines(scene)).toEqual([expect.stringMatching(/too little time for w .* lacks \d+s of work\.$/)]);
  if (isStopped) expect(scene.effects('save-task-log')).toHaveLength(1);
});

it('says nothing if the save fits into the notice', () => {
  const scene = marked();
  scene.leave();
  scene.exit(1);
  scene.saved();
  scene.pass(113_000);
  expect([scene.lease.state, ...lines(scene)]).toEqual(['free']);
});

it('uses a note and the stored log for a canceled task, whose lease it cannot write', () => {
  const scene = marked();
  const canceled = { ...scene.lease, state: 'canceled', holder: null, fencingToken: 2, nonce: 'cli', keepsFiles: true };
  scene.s3.put('cli', leaseKey(scene.spec), JSON.stringify(canceled));
  scene.pass(30_000);
  scene.exit(1);
  scene.saved({ stateDoneMs: 5_000, whyOutdated: 'overtaken' });
  expect(scene.effects('add-note')).toMatchObject([{ text: expect.stringMatching(OVERTAKEN) }]);
  expect(scene.effects('save-task-log')).toHaveLength(1);
  expect(scene.effects('keep-files')).toMatchObject([{ checkpoint: { seq: 1 } }]);
});
