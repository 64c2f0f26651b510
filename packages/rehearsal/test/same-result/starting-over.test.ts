import { expect, it } from 'vitest';
import { findStartOver } from '../../src/same-result/starting-over.ts';
import type { ExecutionTrace, Sighting } from '../../src/same-result/trace.ts';
import { interrupted, undisturbed } from './tasks.ts';
import { execution, file, line, STEPS } from './traces.ts';

/** Judges a run whose notice came before the last step. */
function judge(plain: ExecutionTrace, before: ExecutionTrace, last: ExecutionTrace, task = interrupted()) {
  const attempts = task.lease?.attempts.map((one) => ({ ...one, startedMs: 0, endedMs: last.ranMs }));
  const events = task.events.filter(({ code }) => code === 'task-started').map((one) => ({ ...one, atMs: 0 }));
  const runs = [
    { kind: 'plain', trace: [plain], tasks: [undisturbed(plain.ranMs)] },
    { kind: 'notice', trace: [before, last], tasks: [{ ...task, events, lease: { ...task.lease, attempts } }] },
  ];
  const found = findStartOver(runs.map((one) => ({ ...one, timeline: { tasks: { own: one } } })) as never);
  return found && `${found.isClear ? 'clear' : 'unclear'}: ${found.evidence}`;
}

const [WHOLE, BEFORE] = [execution(1, STEPS), execution(1, STEPS - 1)];
const changed = (trace: ExecutionTrace, change: (one: Sighting) => Sighting | [], ranMs = trace.ranMs) => ({
  sightings: trace.sightings.flatMap(change),
  ranMs,
});
const unmarked = (trace: ExecutionTrace) => changed(trace, (one) => (one.kind === 'marker' ? [] : one));

it('finds a program that does all of its steps again', () => {
  expect(judge(WHOLE, BEFORE, WHOLE)).toMatch(/^clear.* 13.0 s, against 13.0 s.* 10 lines .*against 10 /);
  expect(judge(WHOLE, BEFORE, execution(STEPS, STEPS))).toBeNull();
  expect(judge(WHOLE, BEFORE, WHOLE, { ...interrupted(), checkpoints: [] })).toBeNull();
});

it('tells the same steps from a resume that has gone astray, and needs as many more', () => {
  expect(judge(WHOLE, BEFORE, execution(1, 9))).toMatch(/^clear:/);
  expect(judge(WHOLE, BEFORE, execution(10, 18))).toMatch(/^unclear/);
  expect(judge(WHOLE, BEFORE, execution(10, 19))).toMatch(/^clear:/);
});

it('needs neither lines that repeat, nor a marker', () => {
  const timed = (run: number) => (step: number) => [line(`step ${step} took 0.${run}${step} s`)];
  expect(judge(execution(1, 10, timed(1)), execution(1, 9, timed(2)), execution(1, 10, timed(3)))).toMatch(/^clear/);
  const saving = (last: number) => unmarked(execution(1, last, (step) => [file('last.pt', `9 ${step}`)]));
  expect(judge(saving(10), saving(9), saving(10))).toMatch(/^clear.*last.pt 10 times/);
});

it('does not blame a slow start, or a program that prints the steps that it skips', () => {
  expect(judge(WHOLE, BEFORE, { ...execution(STEPS, STEPS), ranMs: 13_000 })).toBeNull();
  const skipping = changed(WHOLE, (one) => ({ ...one, atMs: Math.max(3_000, one.atMs - 9_000) }), 4_000);
  expect(judge(WHOLE, BEFORE, skipping)).toBeNull();
});

it('does not blame a program that has printed its last line early', () => {
  const early = execution(1, 5, (step) => [line(step === 5 ? 'step 40 loss 0.40' : `step ${step} loss 0.${step}`)]);
  expect(judge(execution(1, 40), early, execution(6, 40))).toBeNull();
});

it('is not fooled by a download that only the first execution needs', () => {
  const download = [1, 2, 3].map((part) => ({ kind: 'line', path: '', value: `part ${part}`, atMs: part * 900 }));
  const first = (trace: ExecutionTrace) => ({ ...trace, sightings: [...download, ...trace.sightings] }) as never;
  expect(judge(first(WHOLE), first(BEFORE), { ...WHOLE, ranMs: 10_000 })).toMatch(/^clear/);
});

it('is unsure if only the time says so, or if the signs disagree', () => {
  const silent = (ranMs: number) => ({ sightings: [], ranMs });
  expect(judge(silent(10_000), silent(4_000), silent(8_000))).toMatch(/^unclear/);
  expect(judge(silent(10_000), silent(4_000), silent(7_900))).toBeNull();
  expect(judge(WHOLE, BEFORE, unmarked(WHOLE))).toMatch(/^unclear/);
  // The only save may have ended an earlier phase.
  expect(judge(unmarked(WHOLE), unmarked(BEFORE), { ...unmarked(WHOLE), ranMs: 11_000 })).toMatch(/^unclear/);
  expect(judge(unmarked(WHOLE), unmarked(BEFORE), unmarked(WHOLE))).toMatch(/^clear/);
});
