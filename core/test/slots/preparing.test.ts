import { expect, it } from 'vitest';
import { progressTag, readNodeTags } from '../../cloud/tags.ts';
import { isBootOverdue } from '../../slots/nodes.ts';
import { wallMs } from '../../time.ts';

const POLICY = { bootTimeoutMs: 600_000 };

it('reads the progress tag and ignores all other states', () => {
  const progress = { atMs: 1_766_000_000_000, writtenMiB: 8_210 };
  const read = (state: string | undefined) => readNodeTags({ 'synkti:state': state }, wallMs(0)).progress;
  expect(read(progressTag(progress))).toEqual(progress);
  for (const state of [undefined, 'serving', 'preparing', 'preparing x 1']) {
    expect(read(state)).toBeNull();
  }
});

it('starts the boot timeout at the last progress and ignores times in the future', () => {
  const after = (minutes: number, progressAt: number | null): boolean => {
    const progress = progressAt === null ? null : { atMs: progressAt * 60_000, writtenMiB: 0 };
    return isBootOverdue({ launchTimeMs: 0, progress }, POLICY, wallMs(minutes * 60_000));
  };
  expect(after(9, null)).toBe(false);
  expect(after(11, null)).toBe(true);
  expect(after(25, 20)).toBe(false);
  expect(after(31, 20)).toBe(true);
  expect(after(11, 9_999)).toBe(true);
});
