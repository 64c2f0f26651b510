/** Finds where an interrupted run leaves the course of the undisturbed one, and which causes fit that. Pure. */
import { countText } from '../../../core/text/format.js';
import { printable } from '../../../core/text/printable.js';
import { type Course, isSeries, keyOf, RECORD, type Sighting, seriesOf, type Trace } from '../same-result/trace.js';

export interface Divergence {
  /** What was observed, in whole sentences. */
  readonly evidence: string;
  /** One or two causes with their fix, in whole sentences. */
  readonly cause: string;
}

export const PICKLE = /\.(pkl|pickle|joblib|pth?|ckpt)$/;
const SHOWN_LENGTH = 70;

const CAUSES = {
  overwrites:
    'The checkpoint probably lacks the value that decides when to write that file, such as the best score so far. Save that value, and load it when the program resumes.',
  skips:
    'The program probably resumes one step too late. Check whether it saves the last finished step or the next one.',
  repeats:
    'The program probably resumes one step too early. Check whether it saves the last finished step or the next one.',
  everyStep:
    'The checkpoint probably lacks state that every step uses: a random generator, which may be inside a library, or a running value such as the state of the optimizer. The program may also skip a first phase, such as a warm-up, when it resumes.',
  someSteps:
    'The checkpoint probably lacks state that matters only at some steps: the best score so far, or a schedule such as that of the learning rate.',
  stopsLate:
    'The checkpoint probably lacks the state that decides when to stop, such as the count of steps without an improvement, or the best score so far.',
  result:
    'The result probably depends on a variable that the checkpoint lacks, such as a total or the best score so far. Save it with the rest of the state.',
} as const;

/** The lines of one shape or the versions of one file, if the program repeats them exactly until its first fault. */
interface Series {
  readonly expected: readonly Sighting[];
  readonly known: ReadonlySet<string>;
  /** Its sightings in each execution. */
  readonly executions: readonly (readonly Sighting[])[];
}

/**
 * @param different the paths of the results that differ
 * @param resumesExactly true for a run with notices, in which a program that saves after each step repeats none
 * @returns null if the program prints and saves too little to tell
 */
export function findDivergence(
  course: Course,
  trace: Trace,
  different: readonly string[],
  resumesExactly: boolean,
): Divergence | null {
  if (trace.length < 2) return null;
  const series = repeatableSeries(course, trace);
  const partings = series.flatMap((one) => partingOf(one, course, different) ?? []);
  // A line says more than a file does.
  const [first] = partings.sort(
    (a, b) =>
      a.execution - b.execution || Number(b.isAtOnce) - Number(a.isAtOnce) || Number(b.isLine) - Number(a.isLine),
  );
  const miscount = series.map((one) => miscountOf(one, course, resumesExactly)).find((one) => one !== null);
  // If the steps go wrong from the start, that also explains an overwritten file.
  const found = miscount ?? (first?.isAtOnce ? first : null) ?? overwriteOf(course, trace, different) ?? first;
  if (found != null) return { evidence: found.evidence, cause: found.cause };
  const agrees = series.some(({ known, executions }) =>
    executions
      .slice(1)
      .flat()
      .some((one) => known.has(keyOf(one))),
  );
  if (!agrees) return null;
  return {
    evidence: 'After the program has resumed, its steps agree with the plain run. Only the end differs.',
    cause: CAUSES.result,
  };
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
    return { execution, isAtOnce, isLine, evidence, cause: CAUSES.stopsLate };
  }
  const what = isLine
    ? `it printed ${quoted(one)}${usual === undefined ? '' : ` instead of ${quoted(usual)}`}`
    : `${printable(one.path)} was equal before the interruption, and differs from that save on`;
  const [step, steps] = isLine ? ['step', 'printed step'] : ['save', 'save'];
  const when = isAtOnce
    ? `at the first ${step} after the program has resumed`
    : `only later, ${countText(at, steps)} after the program has first resumed`;
  const cause = isAtOnce ? CAUSES.everyStep : CAUSES.someSteps;
  return { execution, isAtOnce, isLine, evidence: `The runs part ${when}: ${what}.`, cause };
}

/** Compares the steps that the program prints before and after its first fault. */
function miscountOf({ expected, executions }: Series, { savesMs }: Course, resumesExactly: boolean): Divergence | null {
  if (!isCounter(expected)) return null;
  const steps = expected.map(stepOf);
  const pairs = executions.slice(1).flatMap(([next], index) => {
    const last = executions[index]?.at(-1);
    if (last === undefined || next === undefined || !steps.includes(stepOf(next))) return [];
    return { last, next, distance: steps.indexOf(stepOf(next)) - steps.indexOf(stepOf(last)) };
  });
  const [first] = pairs;
  // A single fault can fall between a save and its line.
  const isAlways = (distance: number): boolean => pairs.every((pair) => pair.distance === distance);
  const savesEachStep = resumesExactly && Math.abs(savesMs.length - steps.length) <= 1;
  const cause = isAlways(2) ? CAUSES.skips : isAlways(0) && savesEachStep ? CAUSES.repeats : null;
  if (first === undefined || cause === null) return null;
  const evidence = `The runs part where the program resumes: it printed ${quoted(first.last)} before the interruption, and ${quoted(first.next)} after it.`;
  return { evidence, cause };
}

/** Finds a result that was complete before a fault. */
function overwriteOf({ sightings }: Course, trace: Trace, different: readonly string[]): Divergence | null {
  const lastOf = (all: readonly Sighting[], path: string): string | undefined =>
    all.findLast((one) => one.path === path)?.value;
  const path = different.find((name) => {
    const [final, ...versions] = [sightings, ...trace.map((one) => one.sightings)].map((all) => lastOf(all, name));
    const completeAt = final === undefined ? -1 : versions.indexOf(final);
    return completeAt >= 0 && versions.slice(completeAt).some((version) => version !== undefined && version !== final);
  });
  if (path === undefined) return null;
  const evidence = `${printable(path)} had its final contents before an interruption, and the resumed program overwrote it.`;
  return { evidence, cause: CAUSES.overwrites };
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
