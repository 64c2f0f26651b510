import type { TaskView } from '@synkti/aws/tasks/view';
import { expect, it } from 'vitest';
import { downloadAdvice } from '../../src/tasks/reports/failure.ts';

const failed = (id: string, array: string | null, end: string) =>
  ({ id, array, lease: { state: 'failed', tail: `the setup exited with code 1${end}\n` } }) as TaskView;

it('advises a retry only after a failed download, and once for an array', () => {
  const end = ', because it could not download the packages that the task has been using';
  expect(downloadAdvice([failed('a', null, '')])).toBe('');
  expect(downloadAdvice([failed('a', null, ''), failed('b-0', 'b', end), failed('b-1', 'b', end)])).toMatch(
    /:\n {2}synkti tasks retry b\n$/,
  );
});
