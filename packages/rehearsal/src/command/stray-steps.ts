/**
 * Finds numbers that a resumed program prints at its steps, but that the plain run never had. The final results can match all
 * the same, as when a search reaches the same optimum on another path. Pure.
 */
import { printable } from '@synkti/core/text/printable';
import { FAULTS, guideOf, type PlayedRun, runOf } from '../same-result/facts.ts';
import { type Field, fieldsOf, isComputedFraction } from '../same-result/fields.ts';
import type { Fault } from '../same-result/moments.ts';
import { type ExecutionTrace, shapeOf } from '../same-result/trace.ts';

export interface StraySteps {
  readonly fault: Fault;
  /** What was observed, in whole sentences. */
  readonly evidence: string;
}

/** Two runs do not agree on this many digits by chance, so the program computes them in a repeatable way. */
const REPEATABLE_DIGITS = 8;
/** A single value can come from an evaluation that the program repeats after it has resumed. */
const MIN_STRAY_VALUES = 2;

/** Groups the computed numbers by the shape of their line, and their place in it. */
function columnsOf({ sightings }: ExecutionTrace): ReadonlyMap<string, readonly Field[]> {
  const numbers = sightings.flatMap(({ kind, value }) =>
    kind === 'line'
      ? [...fieldsOf(value)].filter(([, field]) => isComputedFraction(field)).map((one) => [value, ...one] as const)
      : [],
  );
  const groups = Map.groupBy(numbers, ([line, key]) => `${shapeOf(line)}\n${key}`);
  return new Map([...groups].map(([name, group]) => [name, group.map(([, , field]) => field)]));
}

const valuesOf = (fields: readonly Field[]): ReadonlySet<string> => new Set(fields.map(({ value }) => value));

function isRepeatable(expected: readonly Field[], before: readonly Field[]): boolean {
  const digits = [...valuesOf(before)].map((value) => value.replace(/e.*|\D/gi, '').replace(/^0+|0+$/g, '')).join('');
  return digits.length >= REPEATABLE_DIGITS && before.every(({ value }, at) => value === expected[at]?.value);
}

export function findStraySteps(runs: readonly PlayedRun[]): StraySteps | null {
  const [plain, ...retries] = guideOf(runs)?.trace ?? [];
  if (plain === undefined || retries.length > 0 || plain.hasGaps) return null;
  const faulted = FAULTS.map((fault) => ({ fault, executions: (runOf(runs, fault)?.trace ?? []).map(columnsOf) }));
  for (const [name, expected] of columnsOf(plain)) {
    // Until its first fault, each run repeats the plain one.
    if (!faulted.some(({ executions: [first] }) => isRepeatable(expected, first?.get(name) ?? []))) continue;
    const known = valuesOf(expected);
    for (const { fault, executions } of faulted) {
      const [stray] =
        executions
          .slice(1)
          .map((columns) => columns.get(name) ?? [])
          .find((found) => found.length >= MIN_STRAY_VALUES && found.every(({ value }) => !known.has(value))) ?? [];
      if (stray === undefined) continue;
      const evidence = `Its values for "${printable(stray.name)}" matched the plain run until the interruption. Afterwards, it printed others, such as ${stray.value}.`;
      return { fault, evidence };
    }
  }
  return null;
}
