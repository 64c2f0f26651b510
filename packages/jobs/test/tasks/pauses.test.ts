import type { TaskView } from '@synkti/aws/tasks/view';
import { expect, it } from 'vitest';
import { pauseWarnings } from '../../src/tasks/reports/pauses.ts';

const task = (id: string, ...pauses: (number | undefined)[]) =>
  ({ id, lease: { attempts: pauses.map((pausedMs) => ({ pausedMs })) } }) as unknown as TaskView;

it('warns about the pauses of all executions, and only about those', () => {
  expect(pauseWarnings([task('a', undefined)])).toEqual([]);
  expect(pauseWarnings([task('a', 60_000, 120_000, undefined)])).toEqual([
    expect.stringMatching(/^a was paused for 3m in an outage of S3\. .*timeouts.*check its results\.$/),
  ]);
  expect(pauseWarnings([task('a', 1), task('b'), task('c', 60_000)])).toEqual([
    expect.stringMatching(/^a(,| and) c were paused for up to 1m /),
  ]);
});
