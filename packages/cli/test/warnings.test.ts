import { versionsInLog } from '@synkti/core/stored/tasks/records';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { expect, it } from 'vitest';
import { noteText } from '../src/notes.ts';
import { lastNotes, withWarnings } from '../src/run/warnings.ts';

it.each([
  [' + click==8.1\n + torch==2.0+cpu\n', ''],
  [' - click==8.1\n + click==9.0\n + torch==2.0\n', 'click 9.0 (you have 8.1)'],
  [' + click==8.1\n', 'torch in an unknown version (you have 2.0)'],
])('compares unpinned packages with the log %j', (log, named) => {
  const task = withWarnings({} as TaskSpec, [{ text: 'not repeated', versions: ['click==8.1', 'torch==2.0'] }]);
  const text = lastNotes(task, { versions: versionsInLog(log), changes: [] })
    .map(noteText)
    .join('')
    .replaceAll('\n', ' ');
  expect(text).toBe(named && `Note: the task got ${named}. To get your versions, add --active. `);
});

it('says that a package is missing if the node has listed all that it installed', () => {
  const task = withWarnings({} as TaskSpec, [{ text: 'not repeated', versions: ['torch==2.0'] }]);
  expect(lastNotes(task, { versions: { python: '3.12.1' }, changes: [] })[0]?.text).toContain('got no torch from');
});
