/**
 * Compares the last saves of `synkti.checkpoint`, which may hold the only copy of a model. A difference proves no fault: a
 * program may save by the clock, and pickle writes other bytes for an equal value once that value has been loaded. Pure.
 */
import { statePathOf } from '@synkti/core/tasks/queue/files/result-layers';
import { isPrinted } from '../same-result/compare.ts';
import { FAULTS, type RunKind, runOf, type SameResultFacts } from '../same-result/facts.ts';
import type { Files } from '../same-result/results.ts';
import { RECORD } from '../same-result/trace.ts';

const unnumbered = (path: string): string => path.replace(/(synkti-(?:[\da-f]{32}-)?files-)\d+\//, '$1*/');

/** Returns the patterns of the saved files whose difference casts doubt on a pass. */
export function doubtfulState(
  { results, runs }: Pick<SameResultFacts, 'results' | 'runs'>,
  isExcluded: (path: string) => boolean,
): string[] {
  const filesOf = (kind: RunKind): Files => {
    const [files = []] = results?.get(kind)?.files.values() ?? [];
    return new Map([...files].filter(([path]) => !isExcluded(path)));
  };
  const stateOf = (kind: RunKind): Files =>
    new Map([...filesOf(kind)].flatMap(([path, file]) => (statePathOf(path) ? [[unnumbered(path), file]] : [])));
  const hasOtherFiles = [...filesOf('plain').keys()].some(
    (path) => statePathOf(path) === null && !isPrinted({ path }) && !RECORD.test(path),
  );
  const again = (['repeated', 'undisturbed'] as const).find((kind) => results?.has(kind));
  const faulted = FAULTS.filter((fault) => results?.has(fault)).map((fault) => ({
    files: stateOf(fault),
    wasLate: runOf(runs, fault)?.moments?.some(({ isLate }) => isLate) === true,
  }));
  return [...stateOf('plain')].flatMap(([path, { sha256, bytes }]) => {
    const changed = faulted.filter(({ files }) => files.get(path)?.sha256 !== sha256);
    const isStable = again === undefined || stateOf(again).get(path)?.sha256 === sha256;
    // Pickle's other spellings of a value have another length, whereas changed numbers keep it.
    const mayBeEqual = path.endsWith('state.pickle') && changed.every(({ files }) => files.get(path)?.bytes !== bytes);
    // After a late fault, more of the last save consists of loaded values, such as the best result so far.
    if (mayBeEqual && changed.every(({ wasLate }) => wasLate)) return [];
    return changed.length > 0 && (!hasOtherFiles || (isStable && !mayBeEqual)) ? path : [];
  });
}
