/**
 * Compares the last saves of `synkti.checkpoint`, which may hold the only copy of a model. A difference proves no fault: a
 * program may save by the clock, and pickle writes other bytes for an equal value once that value has been loaded. Pure.
 */
import { statePathOf } from '../../../core/tasks/queue/files/result-layers.js';
import { FAULTS, type RunKind, type SameResultFacts } from '../same-result/facts.js';
import type { Files } from '../same-result/results.js';
import { isPrinted, RECORD } from './differences.js';

const unnumbered = (path: string): string => path.replace(/(synkti-(?:[\da-f]{32}-)?files-)\d+\//, '$1*/');

/** Returns the patterns of the saved files whose difference casts doubt on a pass. */
export function doubtfulState(results: SameResultFacts['results'], isExcluded: (path: string) => boolean): string[] {
  const filesOf = (kind: RunKind): Files => {
    const [files = []] = results?.get(kind)?.files.values() ?? [];
    return new Map([...files].filter(([path]) => !isExcluded(path)));
  };
  const stateOf = (kind: RunKind): Files =>
    new Map([...filesOf(kind)].flatMap(([path, file]) => (statePathOf(path) ? [[unnumbered(path), file]] : [])));
  const hasOtherFiles = [...filesOf('plain').keys()].some(
    (path) => statePathOf(path) === null && !isPrinted({ path }) && !RECORD.test(path),
  );
  const [undisturbed, faulted] = [stateOf('undisturbed'), FAULTS.map(stateOf)];
  return [...stateOf('plain')].flatMap(([path, { sha256, bytes }]) => {
    const changed = faulted.map((files) => files.get(path)).filter((file) => file?.sha256 !== sha256);
    const isStable = undisturbed.get(path)?.sha256 === sha256;
    // Pickle's other spellings of a value have another length, whereas changed numbers keep it.
    const mayBeEqual = path.endsWith('state.pickle') && changed.every((file) => file?.bytes !== bytes);
    return changed.length > 0 && (!hasOtherFiles || (isStable && !mayBeEqual)) ? path : [];
  });
}
