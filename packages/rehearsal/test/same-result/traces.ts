import { type Course, courseOf, type ExecutionTrace, type Sighting } from '../../src/same-result/trace.ts';

export const STARTUP_MS = 3_000;
export const STEPS = 10;

export const line = (value: string): Partial<Sighting> => ({ kind: 'line', value });
export const file = (path: string, value: string): Partial<Sighting> => ({ kind: 'file', path, value });

/** An execution that starts up, and then takes a second for each step from `first` to `last`, which it marks. */
export function execution(
  first: number,
  last: number,
  shown = (step: number): Partial<Sighting>[] => [line(`step ${step} loss 0.${step}`)],
): ExecutionTrace {
  const steps = Array.from({ length: last - first + 1 }, (_, index) => index);
  const at = (atMs: number, one: Partial<Sighting>): Sighting => ({
    kind: 'marker',
    path: '',
    value: '',
    atMs,
    ...one,
  });
  const sightings = steps.flatMap((index) =>
    [...shown(first + index), {}].map((one) => at(STARTUP_MS + (index + 1) * 1_000, one)),
  );
  return { sightings: [at(100, line('loading')), ...sightings], ranMs: STARTUP_MS + steps.length * 1_000 };
}

export const courseWith = (shown?: Parameters<typeof execution>[2]): Course =>
  courseOf([execution(1, STEPS, shown)]) as Course;
