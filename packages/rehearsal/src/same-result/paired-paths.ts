/**
 * Pairs the files of a program that puts its start time or a process ID into a name, as Hydra does with its folders. The two plain
 * runs show which names those are: each has one that the other lacks, and both differ only in their numbers. Pure.
 */
import { withoutNumbers } from './fields.ts';
import { RECORD } from './trace.ts';

export interface Pairing {
  /** The names in the first plain run that are new in each run. */
  readonly varying: readonly string[];
  /** Returns the files of a run under the paths of the first plain run. Several executions can have written one, the latest last. */
  pair<File>(files: ReadonlyMap<string, File>): ReadonlyMap<string, readonly File[]>;
}

const inNaturalOrder = new Intl.Collator('en', { numeric: true }).compare;

/** A record tells of its own execution, so it has no counterpart. */
const partsOf = (paths: Iterable<string>): string[][] =>
  [...paths].flatMap((path) => (RECORD.test(path) ? [] : [path.split('/')]));

export function pairingOf(first: Iterable<string>, second: Iterable<string>): Pairing {
  /** By the folder and the shape of a name: the name of the first run, and those that are the same in each run. */
  const rules = new Map<string, { readonly name: string; readonly stable: ReadonlySet<string> }>();
  const keyOf = (folder: readonly string[], name: string): string => [...folder, withoutNumbers(name)].join('/');

  function learn(folder: readonly string[], ...runs: readonly (readonly string[][])[]): void {
    const [one, other] = runs.map((run) => Map.groupBy(run, (parts) => parts[folder.length] ?? ''));
    if (one === undefined || other === undefined) return;
    const stable = new Set([...one.keys()].filter((name) => other.has(name)));
    const [own, others] = [one, other].map((names) =>
      Map.groupBy(
        [...names.keys()].filter((name) => !stable.has(name)),
        withoutNumbers,
      ),
    );
    for (const [name, paths] of one) {
      const shape = withoutNumbers(name);
      // With several such names in one run, nothing says which belong together.
      const [counterpart, ...more] = stable.has(name) ? [name] : (others?.get(shape) ?? []);
      if (name === '' || counterpart === undefined || more.length > 0) continue;
      if (counterpart !== name && own?.get(shape)?.length !== 1) continue;
      if (counterpart !== name) rules.set(keyOf(folder, name), { name, stable });
      learn([...folder, name], paths, other.get(counterpart) ?? []);
    }
  }
  learn([], partsOf(first), partsOf(second));

  function rename(path: string): string {
    const parts: string[] = [];
    for (const name of path.split('/')) {
      const rule = rules.get(keyOf(parts, name));
      parts.push(rule === undefined || rule.stable.has(name) ? name : rule.name);
    }
    return RECORD.test(path) ? path : parts.join('/');
  }

  return {
    varying: [...rules.values()].map(({ name }) => name),
    pair(files) {
      const sorted = rules.size === 0 ? [...files] : [...files].sort(([a], [b]) => inNaturalOrder(a, b));
      const groups = Map.groupBy(sorted, ([path]) => rename(path));
      return new Map([...groups].map(([path, group]) => [path, group.map(([, file]) => file)]));
    },
  };
}
