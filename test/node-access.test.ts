/**
 * The declarations of what a function changes. The compiler checks the first test: each marked line must be an error.
 */

import type { ReadonlyState, Writable } from '@synkti/core/node/access';
import { servingHost } from '@synkti/core/test/node/host';
import { describe, expect, it } from 'vitest';
import { sources } from './sources.ts';

const nodeFilesWith = (pattern: RegExp): string[] =>
  sources()
    .filter(({ path, text }) => path.startsWith('core/node/') && pattern.test(text))
    .map(({ path }) => path.slice('core/node/'.length))
    .sort();

describe('the fields that a function may change', () => {
  it('are only those that it declares', () => {
    const read = (state: ReadonlyState): string => state.phase;
    const releaseStandby = (state: Writable<'standby'>): void => {
      state.standby = 'release';
    };
    const controller = (state: Writable<'phase'>): void => {
      state.phase = 'leaving';
      read(state);
      // @ts-expect-error It has not declared this field.
      state.membersChanged = true;
      // @ts-expect-error The contents of an undeclared field are read-only, too.
      state.release.isOnTrial = true;
      // @ts-expect-error That includes maps.
      state.vacancies.clear();
      // @ts-expect-error It cannot leave the change to another function.
      releaseStandby(state);
    };
    const { state } = servingHost();
    controller(state);
    expect(state).toMatchObject({ phase: 'leaving', standby: 'release' });
  });

  it('cannot be widened by taking the whole state', () => {
    expect(nodeFilesWith(/\bNodeState\b/)).toEqual(['access.ts', 'calls.ts', 'node.ts', 'state.ts']);
    expect(nodeFilesWith(/\bas (Writable|any|unknown|never)\b/)).toEqual([]);
  });

  it('include the gossip only in the file that runs it', () => {
    expect(nodeFilesWith(/\bstepGossip\b/)).toEqual(['peers/gossiping.ts']);
  });
});
