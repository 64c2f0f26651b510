import { expect, it } from 'vitest';
import { savesFinding } from '../src/drill/saves.ts';

function judge(change: object) {
  const attempt = { instanceId: 'i-a', end: 'handed-off', endedMs: 200, redoneMs: 9_000, canSave: true, ...change };
  return savesFinding([{ id: 'fit', lease: { attempts: [attempt] } as never }], ['i-a'], 100);
}

it('fails a drill after which a task lacks its last save', () => {
  expect(judge({})).toEqual({ figure: '1 of 1 task', because: [] });
  expect(judge({ saveProblem: 'too slow' })?.because).toEqual(['fit lost 9s of work: too slow']);
  for (const end of ['lost', null]) expect(judge({ end })?.because).toHaveLength(1);
});

it('ignores other nodes, earlier executions, and tasks that never save', () => {
  expect(judge({ saveProblem: 'too slow', instanceId: 'i-b' })).toBeNull();
  expect(judge({ saveProblem: 'too slow', endedMs: 50 })).toBeNull();
  expect(judge({ canSave: undefined, end: 'lost' })).toBeNull();
});
