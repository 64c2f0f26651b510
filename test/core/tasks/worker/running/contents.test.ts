import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { manifestKey } from '../../../../../core/tasks/queue/keys.js';
import type { CheckpointRef } from '../../../../../core/tasks/queue/task.js';
import {
  findUploadedKey,
  keyForSave,
  newContents,
  prune,
  recordDeletions,
  recordManifestKeys,
  recordUpload,
} from '../../../../../core/tasks/worker/running/contents.js';

const TASK = { id: 'a', run: 1 };
const FENCE = 2;
const refOf = (seq: number, fencingToken = FENCE): CheckpointRef => ({
  fencingToken,
  seq,
  manifest: manifestKey(TASK, fencingToken, seq),
  bytes: 1,
  progress: null,
  doneMs: 0,
});
const INHERITED = new Map([['old', 'tasks/checkpoints/a.1/1/files/1-old']]);

describe('contents', () => {
  it('are kept while a manifest since the oldest kept one uses them', () => {
    const contents = newContents(TASK, FENCE, INHERITED);
    const save = (seq: number, digests: readonly string[]): void => {
      for (const one of digests) recordUpload(contents, seq, one);
      recordManifestKeys(
        contents,
        seq,
        digests.map((one) => keyForSave(contents, seq, one)),
      );
    };
    save(1, ['x', 'y', 'old']);
    save(2, ['y', 'z']);
    save(3, ['z']);
    expect(prune(contents, [refOf(1, 1)])).toEqual([]);
    expect(prune(contents, [refOf(3), refOf(2)])).toEqual([
      manifestKey(TASK, FENCE, 1),
      'tasks/checkpoints/a.1/2/1.details',
      'tasks/checkpoints/a.1/2/files/1-x',
    ]);
    expect(findUploadedKey(contents, 'x')).toBeNull();
    expect(keyForSave(contents, 4, 'x')).toBe('tasks/checkpoints/a.1/2/files/4-x');
    expect(findUploadedKey(contents, 'old')).toBe(INHERITED.get('old'));
  });

  it('are never used again after their deletion started, with repeated, lost, and late requests', () => {
    const act = fc.oneof(
      fc.record({ type: fc.constant('save'), digests: fc.array(fc.constantFrom('p', 'q', 'r', 'old')) }),
      fc.record({ type: fc.constant('retry'), digests: fc.array(fc.constantFrom('p', 'q', 'r', 'old')) }),
      fc.record({ type: fc.constant('prune'), back: fc.nat(2), answered: fc.boolean() }),
    );
    fc.assert(
      fc.property(fc.array(act, { maxLength: 40 }), (acts) => {
        const contents = newContents(TASK, FENCE, INHERITED);
        const doomed = new Set<string>();
        /**
         * The possible versions of each manifest in the bucket: the last upload, or an earlier one that arrives late.
         */
        const manifests = new Map<number, Set<string>>();
        let [seq, oldest, pruned] = [0, 1, true];
        for (const one of acts) {
          if ('digests' in one) {
            // Prunes and saves alternate, so no save is repeated after a prune.
            seq += one.type === 'save' || pruned ? 1 : 0;
            pruned = false;
            const keys = one.digests.map((digest) => keyForSave(contents, seq, digest));
            for (const key of keys) expect(doomed.has(key)).toBe(false);
            for (const digest of one.digests) recordUpload(contents, seq, digest);
            recordManifestKeys(contents, seq, keys);
            manifests.set(seq, new Set([...(manifests.get(seq) ?? []), ...keys]));
            continue;
          }
          oldest = Math.max(oldest, seq - one.back);
          pruned = true;
          const keys = prune(contents, [refOf(oldest)]);
          for (const key of keys) doomed.add(key);
          for (const [named, needs] of manifests) {
            if (named >= oldest) for (const key of needs) expect(doomed.has(key)).toBe(false);
          }
          expect(doomed.has(INHERITED.get('old') ?? '')).toBe(false);
          if (one.answered) recordDeletions(contents, keys);
        }
      }),
    );
  });
});
