/** Says where an interrupted run leaves the course of the plain one. Many causes fit each such place, so it names none. Pure. */
import { countText } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { type Course, isSeries, keyOf, RECORD, type Sighting, seriesOf, type Trace } from '../same-result/trace.ts';

export const PICKLE = /\.(pkl|pickle|joblib|pth?|ckpt)$/;
const SHOWN_LENGTH = 70;

/** The lines of one shape or the versions of one file, if the program repeats them exactly until its first fault. */
interface Series {
  readonly expected: readonly Sighting[];
  readonly known: ReadonlySet<string>;
  /** Its sightings in each execution. */
  readonly executions: readonly (readonly Sighting[])[];
}

/**
 * @param different the paths of the results that differ
 * @returns whole sentences, or null if the program prints and saves too little to tell
 */
export function findDivergence(course: Course, trace: Trace, different: readonly string[]): string | null {
  if (trace.length < 2) return null;
  const series = repeatableSeries(course, trace);
  const partings = series.flatMap((one) => partingOf(one, course, different) ?? []);
  // A line says more than a file does.
  const [first] = partings.sort(
    (a, b) =>
      a.execution - b.execution || Number(b.isAtOnce) - Number(a.isAtOnce) || Number(b.isLine) - Number(a.isLine),
  );
  const gap = series.map(gapOf).find((one) => one !== null);
  // If the steps go wrong from the start, that also explains an overwritten file.
  return (
    gap ?? (first?.isAtOnce ? first.evidence : null) ?? overwriteOf(course, trace, different) ?? first?.evidence ?? null
  );
}

function repeatableSeries(course: Course, trace: Trace): Series[] {
  const found = trace.map(({ sightings }) => seriesOf(sightings));
  return [...seriesOf(course.sightings)].flatMap(([name, expected]) => {
    const known = new Set(expected.map(keyOf));
    const executions = found.map((series) => series.get(name) ?? []);
    const [before = []] = executions;
    // A watch can miss a version of a file, or see half of one.
    const matches = before.filter((one) => known.has(keyOf(one))).length;
    const isRepeatable = matches > 0 && matches >= before.length * (expected[0]?.kind === 'line' ? 1 : 0.5);
    return isRepeatable && isSeries(expected) && !RECORD.test(expected[0]?.path ?? '')
      ? { expected, known, executions }
      : [];
  });
}

function partingOf({ expected, known, executions }: Series, { savesMs }: Course, different: readonly string[]) {
  const resumed = executions
    .slice(1)
    .flatMap((sightings, index) => sightings.map((one) => ({ one, execution: index + 1 })));
  const isKnown = ({ one }: { one: Sighting }): boolean => known.has(keyOf(one));
  const isLine = expected[0]?.kind === 'line';
  const at = isLine ? resumed.findIndex((entry) => !isKnown(entry)) : resumed.findLastIndex(isKnown) + 1;
  const { one, execution } = resumed[at] ?? {};
  if (one === undefined || execution === undefined) return null;
  if (!isLine && at === resumed.length - 1 && !different.includes(one.path)) return null;
  // Pickle can write other bytes for the same value, but then it also writes another number of them.
  const sizeOf = ({ value }: Sighting): string | undefined => value.split(' ')[0];
  if (PICKLE.test(one.path) && !expected.some((other) => sizeOf(other) === sizeOf(one))) return null;
  // A rare line or file does not show at which step the runs have parted.
  if (at === 0 && expected.length < savesMs.length / 2) return null;
  const usual = isLine ? expected.find((other) => stepOf(other) === stepOf(one)) : undefined;
  const isAtOnce = at === 0;
  if (isCounter(expected) && expected.every((other) => stepOf(other) < stepOf(one))) {
    const evidence = `The resumed program went on after the last step of the plain run: it printed ${quoted(one)}.`;
    return { execution, isAtOnce, isLine, evidence };
  }
  const what = isLine
    ? `it printed ${quoted(one)}${usual === undefined ? '' : ` instead of ${quoted(usual)}`}`
    : `${printable(one.path)} was equal before the interruption, and differs from that save on`;
  const [step, steps] = isLine ? ['step', 'printed step'] : ['save', 'save'];
  const when = isAtOnce
    ? `at the first ${step} after the program has resumed`
    : `only later, ${countText(at, steps)} after the program has first resumed`;
  return { execution, isAtOnce, isLine, evidence: `The runs part ${when}: ${what}.` };
}

/** Finds a step that the program has printed neither before a fault nor after it. */
function gapOf({ expected, executions }: Series): string | null {
  if (!isCounter(expected)) return null;
  const steps = expected.map(stepOf);
  const pairs = executions.slice(1).flatMap(([next], index) => {
    const last = executions[index]?.at(-1);
    if (last === undefined || next === undefined || !steps.includes(stepOf(next))) return [];
    return { last, next, distance: steps.indexOf(stepOf(next)) - steps.indexOf(stepOf(last)) };
  });
  const [first] = pairs;
  // A single fault can fall between a save and its line.
  if (first === undefined || !pairs.every(({ distance }) => distance === 2)) return null;
  return `The program printed ${quoted(first.last)} before the interruption, and ${quoted(first.next)} after it, but not the step between them.`;
}

/** Finds a result that was complete before a fault. */
function overwriteOf({ sightings }: Course, trace: Trace, different: readonly string[]): string | null {
  const lastOf = (all: readonly Sighting[], path: string): string | undefined =>
    all.findLast((one) => one.path === path)?.value;
  const path = different.find((name) => {
    const [final, ...versions] = [sightings, ...trace.map((one) => one.sightings)].map((all) => lastOf(all, name));
    const completeAt = final === undefined ? -1 : versions.indexOf(final);
    return completeAt >= 0 && versions.slice(completeAt).some((version) => version !== undefined && version !== final);
  });
  if (path === undefined) return null;
  return `${printable(path)} had its final contents before an interruption, and the resumed program overwrote it.`;
}

const stepOf = ({ value }: Sighting): number => Number(/\d+(\.\d+)?/.exec(value)?.[0]);

/** True for lines whose first number is an integer that keeps rising. */
function isCounter(sightings: readonly Sighting[]): boolean {
  const steps = sightings.map(stepOf);
  const rises = steps.every((step, at) => at === 0 || step > (steps[at - 1] ?? 0));
  return sightings[0]?.kind === 'line' && rises && steps.every(Number.isInteger);
}

function quoted({ value }: Sighting): string {
  const line = Buffer.from(value, 'latin1').toString().trim();
  return `"${printable(line.length > SHOWN_LENGTH ? `${line.slice(0, SHOWN_LENGTH)}...` : line)}"`;
}
