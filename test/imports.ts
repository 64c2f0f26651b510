/**
 * Checks the rules for imports that `exports` and the linter can't express. It reads the specifiers from the source text. The
 * formatter starts each statement on a new line, so this needs no parser.
 */
import { posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isTest, ROOT, type Source } from './sources.ts';

export interface Import {
  readonly specifier: string;
  /** The path of the imported file from the root. It is null for a library. */
  readonly target: string | null;
  readonly typeOnly: boolean;
  /** The file is imported during a call, and not when the program loads. */
  readonly dynamic?: true;
}

/** `import`, the imported names, `from`, and the specifier; or the specifier alone. */
const STATIC = /^(?:import|export)\b(?<what>[\w\s{},*$]*?\bfrom)?\s*(['"])(?<specifier>[^'"\n]+)\2/gm;
const DYNAMIC = /\bimport\(\s*(['"`])(?<specifier>[^'"`\n]+)\1/g;

export function importsOf({ path, text }: Source): Import[] {
  const found: Import[] = [];
  for (const match of text.matchAll(STATIC)) {
    const typeOnly =
      /^\s*type\s+[\w{*]/.test(match.groups?.what ?? '') && !/^\s*type\s+from\b/.test(match.groups?.what ?? '');
    found.push(importOf(path, match.groups?.specifier ?? '', typeOnly));
  }
  for (const match of text.matchAll(DYNAMIC))
    found.push({ ...importOf(path, match.groups?.specifier ?? '', false), dynamic: true });
  return found;
}

function importOf(from: string, specifier: string, typeOnly: boolean): Import {
  if (specifier.startsWith('.')) return { specifier, target: posix.join(posix.dirname(from), specifier), typeOnly };
  if (!specifier.startsWith('@synkti/')) return { specifier, target: null, typeOnly };
  return { specifier, target: posix.relative(ROOT, fileURLToPath(import.meta.resolve(specifier))), typeOnly };
}

/** Returns the folder of a file's workspace, or '.' for the published package. */
const packageOf = (path: string): string => /^(core|aws|agent|lambda|packages\/[^/]+)\//.exec(path)?.[1] ?? '.';

/** Node.js applies `exports` only to imports by name. Returns one sentence for each relative import that avoids them. */
export const escapingImports = (files: readonly Source[]): string[] =>
  files.flatMap((file) =>
    importsOf(file)
      .filter(({ specifier, target }) => specifier.startsWith('.') && packageOf(target ?? '') !== packageOf(file.path))
      .map(({ specifier }) => `${file.path} imports '${specifier}' from another package. Import that package by name.`),
  );

/** The folders of agent/, from the lowest layer to the highest. Each may import only itself and those before it. */
const AGENT_LAYERS = [
  ...['base', 'transfer', 'relay', 'metadata', 'gossip', 'roles', 'drivers', 'machine'],
  ...[
    'files',
    'bucket',
    'program',
    'inputs',
    'checkpoint',
    'output',
    'suspend',
    'inspection',
    'versions',
    'models',
    'execution',
  ].map((name) => `tasks/${name}`),
  ...['tasks', 'host', 'monitoring', 'start', '.'],
].map((folder) => posix.join('agent', folder));

/** The same for core/, the client, and the jobs. Here a layer includes its subfolders. */
const CORE_LAYERS = [
  ...['text', '.', 'hardware', 'spec', 'sizes', 'engine', 'relay', 'deadline', 'stop', 'placement', 'safety', 'cloud'],
  ...['interruption', 'drain', 'gossip', 'slots', 'release', 'scaling', 'launches', 'tasks', 'node', 'fallback'],
].map((folder) => posix.join('core', folder));

const CLIENT_LAYERS = [
  ...['.', 'advice', 'local', 'account', 'stacks', 'view', 'incidents', 'cluster', 'change', 'savings', 'checks'],
  ...['doctor', 'up'],
].map((folder) => posix.join('packages/client/src', folder));

const JOB_LAYERS = ['.', 'criu', 'tasks', 'run', 'calls', 'status'].map((folder) =>
  posix.join('packages/jobs/src', folder),
);

const LAYERED = /^(core|agent|packages\/(client|jobs)\/src)\//;
const LAYERS = [...CORE_LAYERS, ...AGENT_LAYERS, ...CLIENT_LAYERS, ...JOB_LAYERS];

function layerOf(path: string): number {
  // A reader of stored forms is in the layer of its subject.
  const folder = posix.dirname(path.replace(/^core\/stored\//, 'core/'));
  return LAYERS.indexOf(/^(core|packages\/[^/]+\/src)\/[^/]+/.exec(folder)?.[0] ?? folder);
}

/** Returns one sentence for each import that leads to a higher layer, and for each file outside the layers. */
export function upwardImports(files: readonly Source[]): string[] {
  return files.flatMap((file) => {
    if (!LAYERED.test(file.path) || isTest(file.path)) return [];
    if (layerOf(file.path) < 0) return [`${file.path} is in a folder without a layer. Add one to test/imports.ts.`];
    return importsOf(file)
      .filter(({ target }) => target !== null && layerOf(target) > layerOf(file.path))
      .map(({ specifier }) => `${file.path} imports '${specifier}' from a higher layer. Let the caller pass that in.`);
  });
}

/**
 * Returns the import cycles between these files, each once: `a.ts -> b.ts -> a.ts`. `load` ignores imports of types and
 * dynamic imports, because they have no effect when the program loads.
 */
export function cycles(files: readonly Source[], kind: 'all' | 'load' = 'all'): string[] {
  const graph = new Map(
    files.map((file) => [
      file.path,
      importsOf(file).flatMap(({ target, typeOnly, dynamic }) =>
        kind === 'load' && (typeOnly || dynamic) ? [] : (target ?? []),
      ),
    ]),
  );
  const found = new Set<string>();
  const done = new Set<string>();
  const path: string[] = [];
  const visit = (file: string): void => {
    const seenAt = path.indexOf(file);
    if (seenAt >= 0) {
      const cycle = path.slice(seenAt);
      const first = cycle.indexOf([...cycle].sort()[0] ?? file);
      found.add([...cycle.slice(first), ...cycle.slice(0, first), cycle[first]].join(' -> '));
      return;
    }
    if (done.has(file) || !graph.has(file)) return;
    path.push(file);
    for (const next of graph.get(file) ?? []) visit(next);
    path.pop();
    done.add(file);
  };
  for (const file of graph.keys()) visit(file);
  return [...found].sort();
}
