import { expect, it } from 'vitest';
import { quietSeq } from '../../../../tasks/queue/checkpoints/checkpoint-states.ts';
import { manifestKey } from '../../../../tasks/queue/keys.ts';
import { Scene } from '../scene.ts';

const refOf = (seq: number) => {
  const manifest = manifestKey({ id: 'a', run: 1 }, 1, seq);
  return { fencingToken: 1, seq, manifest, bytes: 1, progress: null, doneMs: 5_000 };
};

it('keeps the other state of the restored checkpoint until no failure can put it into the lease', () => {
  const otherState = refOf(quietSeq(4));
  const checkpoint = { folder: 'state', intervalMs: 10_000, notify: { by: 'none' } } as const;
  const scene = new Scene({ id: 'a', run: 2, resume: refOf(4), checkpoint }, { isConfirmed: false, otherState });
  const keptAfterSave = (stateDoneMs: number) => {
    scene.pass(12_000);
    scene.saved({ stateDoneMs });
    return scene.effects('prune').at(-1)?.keep;
  };
  expect(keptAfterSave(5_000)).toEqual([expect.objectContaining({ seq: 1 }), refOf(4), otherState]);
  expect(keptAfterSave(9_000)).toEqual([expect.objectContaining({ seq: 2 }), expect.objectContaining({ seq: 1 })]);
});
