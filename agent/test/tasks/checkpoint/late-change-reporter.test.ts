import type { LateChange } from '@synkti/core/tasks/marked-state';
import { expect, it } from 'vitest';
import { LateChangeReporter } from '../../../tasks/checkpoint/late-change-reporter.ts';

const WRITTEN: LateChange = { path: 'state', kind: 'written', afterMs: 1 };

function report(...saves: readonly (readonly [LateChange, boolean])[]) {
  const said = { log: [] as string[], notes: [] as string[] };
  const reporter = new LateChangeReporter({
    onNote: (text) => said.log.push(text),
    note: (text) => said.notes.push(text),
  });
  for (const [change, isLast] of saves) reporter.report([change], isLast);
  return said;
}

it('logs a late change once, and adds a note if the last checkpoint may have half of a file', () => {
  expect(report([WRITTEN, false], [WRITTEN, false], [WRITTEN, true])).toEqual({
    log: [expect.stringContaining('"state" was written directly after the marker')],
    notes: [expect.stringMatching(/wrote into "state".*may be incomplete/)],
  });
});

it.each<LateChange>([
  { ...WRITTEN, isOfLoneDatabase: true },
  { ...WRITTEN, kind: 'replaced' },
])('adds no note for a file that is whole: %j', (change) => expect(report([change, true]).notes).toEqual([]));
