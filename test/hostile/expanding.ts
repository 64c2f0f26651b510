/** Objects that a submitter can write, and whose few bytes stand for many tasks. */
import { countAwaited, parseGate } from '@synkti/core/tasks/gates/gate';
import { countIndexes } from '@synkti/core/tasks/gates/ranges';
import { countInOpenKey, expandOpenKey, parseArrayPart } from '@synkti/core/tasks/queue/arrays/arrays';
import { arrayKey } from '@synkti/core/tasks/queue/keys';
import { SPEC } from '@synkti/core/test/tasks/worker/samples';

const ALL = [0, 99_999];

/** Returns a gate whose batches each hold the largest array, and wait for as many of these as `awaited` says. */
export const gateText = (batches: number, awaited = 0, task: object = SPEC): string =>
  JSON.stringify({
    format: 1,
    batches: Array(batches).fill({
      task,
      range: ALL,
      awaited: Array(awaited).fill({ id: 'a', run: 1, indexes: [ALL] }),
      blocked: [ALL],
      released: [],
    }),
  });

export const WIDE_KEY = arrayKey(SPEC, 0, 99_999);
const partText = (members: number): string =>
  JSON.stringify({ format: 1, task: SPEC, open: [...Array(members).keys()] });

export const EXPANDING = {
  accepted: [gateText(1, 2), WIDE_KEY, partText(500)],
  refused: [gateText(20), gateText(1, 1_000), partText(501)],
};

/** Returns false if the input is refused. @throws if it is accepted, and stands for too many tasks */
export function takeExpanding(text: string): boolean {
  const [gate, part] = [parseGate(text), parseArrayPart(text)];
  const batches = gate.ok ? gate.value.batches : [];
  const counts = [
    [batches.reduce((sum, one) => sum + countIndexes(one.blocked) + countIndexes(one.released), 0), 200_000],
    [batches.reduce((sum, one) => sum + countAwaited(one), 0), 10_000_000],
    [part.ok ? part.value.open.length : 0, 500],
    [Math.max(expandOpenKey(text).length, countInOpenKey(text)), 500],
  ] as const;
  for (const [count, most] of counts) if (count > most) throw new Error(`an object stands for ${count} tasks`);
  return counts.some(([count]) => count > 0);
}
