import { describe, expect, it } from 'vitest';
import {
  isDue,
  remainingTargets,
  shorterIntervals,
  type Target,
  targetsOf,
  withEarlyFault,
} from '../../src/same-result/moments.ts';
import { ownTaskFindings } from '../../src/tasks/own/checks.ts';
import { event, factsWith } from '../tasks/own-facts.ts';
import { undisturbed } from './tasks.ts';

const NOTICE = { minMs: 6_000, maxMs: 120_000 };

describe('the moments of the faults', () => {
  const momentsOf = (...args: Parameters<typeof undisturbed>) =>
    (['notice', 'crash'] as const).map((fault) => targetsOf([undisturbed(...args)], fault, NOTICE)[0]?.momentsMs);

  it.each([
    ['one for a short task, with a later crash', momentsOf(20_000), [[8_800], [12_200]]],
    [
      'two for a long one',
      momentsOf(100_000),
      [
        [29_000, 61_000],
        [29_000, 61_000],
      ],
    ],
    ['one for a task that starts again', momentsOf(100_000, { checkpoint: null }), [[44_000], [44_000]]],
    [
      'an early notice if the node could let it finish',
      momentsOf(8_000, { lowestProgress: new Map([[1, 0]]) }),
      [[2_000], [3_520]],
    ],
    [
      'within the program, however long its last upload takes',
      momentsOf(100_000, { events: [event(0, 1, 'task-started'), event(20_000, 1, 'task-exited')] }),
      [[8_800], [12_200]],
    ],
    ['none for a task that no fault can reach', momentsOf(300), [undefined, undefined]],
    ['none for a task that has not run', momentsOf(20_000, { lease: null }), [undefined, undefined]],
  ])('are %s', (_, moments, expected) => expect(moments).toEqual(expected));

  // xargs once took the notification for an order to run commands in parallel. After 6 s, none of them had ended.
  it('give a program time to act on its notification, but not to finish', () => {
    const reportsProgress = { lowestProgress: new Map([[1, 0]]) };
    const tasks = [
      undisturbed(5_000),
      undisturbed(150_000),
      undisturbed(100_000, reportsProgress),
      undisturbed(900_000),
    ];
    expect(targetsOf(tasks, 'notice', NOTICE).map(({ noticeMs }) => noticeMs)).toEqual([
      6_000, 75_000, 35_000, 120_000,
    ]);
  });

  it('wait for a checkpoint, but not until the task has ended', () => {
    const [target] = targetsOf([undisturbed(20_000)], 'crash', NOTICE);
    const at = (ms: number, hasSaved: boolean) => target && isDue(target, { totalMs: ms, currentMs: ms, hasSaved });
    expect([at(12_000, true), at(13_000, false), at(13_000, true), at(15_000, false)]).toEqual([
      false,
      false,
      true,
      true,
    ]);
  });

  it('hit one task of an array, each stage of a pipeline, and only some of many lines', () => {
    const target = (key: string, line = key, stage = ''): Target => ({
      key,
      line,
      stage,
      momentsMs: [1, 2],
      waitsUntilMs: 0,
      noticeMs: 1,
    });
    const [first, second, next] = [target('a-0', 'a'), target('a-1', 'a'), target('b', 'b', 'a')];
    expect(remainingTargets([first, second, next], [first], [])).toEqual([{ ...first, momentsMs: [2] }, next]);
    const many = Array.from({ length: 100 }, (_, index) => target(`line${index}`));
    expect(remainingTargets([...many.slice(8), next], [], many.slice(0, 8))).toEqual([next]);
  });

  it('shorten only a long interval', () => {
    const every = (intervalMs: number | null) =>
      ({ checkpoint: { folder: 'ck', intervalMs, notify: { by: 'none' } } }) as const;
    const intervalOf = (changes: Parameters<typeof undisturbed>[1]) =>
      shorterIntervals([undisturbed(100_000, changes)]).get('one');
    expect([every(600_000), every(5_000), every(null)].map(intervalOf)).toEqual([13_000, undefined, undefined]);
  });

  it("do not blame a task that another task's fault has hit before its first save", () => {
    const facts = factsWith({ noticeMs: null, end: 'lost', stop: null, upload: null, checkpoint: null });
    const blamed = (...aimedAt: string[]) =>
      ownTaskFindings({ ...facts, aimedAt: new Set(aimedAt) })['tasks-resume']?.because ?? [];
    expect([blamed('other.1.1').length, blamed('one.1.1').length]).toEqual([0, 1]);
  });
});

it.each([
  ['is added', [400, 800], [8_800]],
  ['takes the place of a moment that would follow at once', [6_000, 12_000], []],
  ['is left out if the first save comes after the first moment', [9_000, 18_000], undefined],
  ['is left out if the program saves only once', [400], undefined],
])('the notice after the first save %s', (_, savesMs, momentsMs) => {
  const [target] = targetsOf([undisturbed(20_000)], 'notice', NOTICE);
  expect(withEarlyFault(target as Target, savesMs)?.momentsMs).toEqual(momentsMs);
});
