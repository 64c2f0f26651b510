/**
 * Makes a project's own package importable from the files that are sent, as an editable installation does. If its
 * pyproject.toml tells all, that needs no build, so an edit of the code repeats no setup.
 */
import { posix } from 'node:path';
import type { Project } from './project.ts';
import { listAt, parseToml, type Table, tableAt, textsAt, valueAt } from './tables.ts';

export interface OwnPackage {
  /** Its folder, relative to the project. */
  readonly folder: string;
  readonly pyproject: Table;
  readonly name: string | undefined;
  /** The folders from which Python imports it, relative to the project. */
  readonly roots: readonly string[];
  /** True if only a build tells its metadata, or creates some of its files. */
  readonly needsBuild: boolean;
  /** True if its build only writes a module with the version, which is not among the sent files. */
  readonly lacksVersionFile: boolean;
  /** The names of the commands that it installs. */
  readonly commands: readonly string[];
}

const PURE_BACKEND = /^(setuptools|hatchling|flit_core|poetry\.|pdm\.|uv_build)/;
/** Matches the build backends that put compiled modules outside the sources, which would hide them from Python. */
const BUILDS_ELSEWHERE = /^(mesonpy|scikit_build_core)/;
const BUILD_STEPS = [
  'tool.setuptools.ext-modules',
  'tool.setuptools-rust',
  'tool.hatch.build.hooks',
  'tool.hatch.build.targets.wheel.hooks',
  'tool.poetry.build',
];
const VERSION_FILES = [
  'tool.setuptools_scm.version_file',
  'tool.setuptools_scm.write_to',
  'tool.hatch.build.hooks.vcs.version-file',
  'tool.hatch.build.hooks.version.path',
  'tool.pdm.version.write_to',
];
/** Matches an entry point in setup.py or setup.cfg, such as `fit = tool.cli:main`. */
const ENTRY_POINT = /[\w.-]+(?= *= *[\w.]+:\w)/g;
const ROOT_SETTINGS = [
  // The key of the root package is empty.
  'tool.setuptools.package-dir.',
  'tool.setuptools.packages.find.where',
  'tool.uv.build-backend.module-root',
  'tool.pdm.build.package-dir',
  'tool.maturin.python-source',
];
/** Matches `package_dir={"": "lib"}` in setup.py, or the same in setup.cfg. */
const PACKAGE_DIR = /package_dir\s*=\s*(?:\{\s*(?:""|'')\s*:\s*["']|=\s*)([\w./-]+)/;

/**
 * Reads how the package in a folder is imported and built. Returns null if the folder is no package: many have a
 * pyproject.toml only for the settings of tools.
 */
export function readPackage(project: Project, folder: string): OwnPackage | null {
  const at = (name: string): string => posix.join(folder, name);
  const read = (name: string): string => (project.has(at(name)) ? project.read(at(name)) : '');
  const pyproject = parseToml(read('pyproject.toml'), at('pyproject.toml'));
  const hasScript = /\b(setuptools|distutils)\b/.test(read('setup.py'));
  const isDeclared = (pyproject.project ?? valueAt(pyproject, 'tool.poetry')) !== undefined;
  if (!isDeclared && !hasScript && !/^\[options\]/m.test(read('setup.cfg'))) return null;
  const [backend = 'setuptools'] = textsAt(pyproject, 'build-system.build-backend');
  const declared = [
    ...ROOT_SETTINGS.flatMap((path) => textsAt(pyproject, path)),
    ...listAt(pyproject, 'tool.poetry.packages').map((one) => textsAt(one, 'from')[0] ?? '.'),
    ...textsAt(pyproject, 'tool.hatch.build.targets.wheel.packages').map(posix.dirname),
    ...(PACKAGE_DIR.exec(read('setup.py') + read('setup.cfg'))?.slice(1) ?? []),
  ];
  const hasSources = project.hasFolder(at('src')) && !project.has(at('src/__init__.py'));
  const roots = declared.length > 0 ? declared : [...(hasSources ? ['src'] : []), '.'];
  const [name] = [...textsAt(pyproject, 'project.name'), ...textsAt(pyproject, 'tool.poetry.name')];
  const isDynamic = textsAt(pyproject, 'project.dynamic').includes('version') && versionOf(pyproject) === undefined;
  const hasSteps = BUILD_STEPS.some((path) => valueAt(pyproject, path) !== undefined);
  const isCompiled =
    hasScript || !PURE_BACKEND.test(backend) || /ext-modules|setuptools-rust/.test(read('pyproject.toml'));
  const versionFiles = VERSION_FILES.flatMap((path) => textsAt(pyproject, path)).filter((path) => path.endsWith('.py'));
  const isSent = (path: string): boolean => ['.', ...roots].some((root) => project.has(at(posix.join(root, path))));
  return {
    lacksVersionFile: !isCompiled && !versionFiles.every(isSent),
    commands: [
      ...Object.keys(scriptsOf(pyproject)),
      ...((read('setup.py') + read('setup.cfg')).match(ENTRY_POINT) ?? []),
    ],
    folder,
    pyproject,
    name,
    roots: BUILDS_ELSEWHERE.test(backend) ? [] : roots.map(at),
    needsBuild:
      !isDeclared ||
      (hasScript && backend.startsWith('setuptools')) ||
      isDynamic ||
      hasSteps ||
      !PURE_BACKEND.test(backend),
  };
}

const scriptsOf = (pyproject: Table): Table => ({
  ...tableAt(pyproject, 'tool.poetry.scripts'),
  ...tableAt(pyproject, 'project.scripts'),
});

const versionOf = (pyproject: Table): string | undefined =>
  [...textsAt(pyproject, 'project.version'), ...textsAt(pyproject, 'tool.poetry.version')][0];

/** Returns what an installation would add: the metadata for `importlib.metadata` in `lib/`, and commands in `bin/`. */
export function installedFiles({ pyproject, name }: OwnPackage): Record<string, string> {
  const version = versionOf(pyproject);
  if (name === undefined || version === undefined) return {};
  const scripts = scriptsOf(pyproject);
  const plugins = { ...tableAt(pyproject, 'tool.poetry.plugins'), ...tableAt(pyproject, 'project.entry-points') };
  const entryPoints = Object.entries({ ...plugins, console_scripts: scripts }).flatMap(([group, entries]) => [
    `[${group}]\n`,
    ...Object.entries(entries).map(([key, target]) => `${key} = ${target}\n`),
  ]);
  const info = `lib/${name.replace(/\W+/g, '_')}-${version.replace(/[^\w.]/g, '_')}.dist-info`;
  const files = {
    [`${info}/METADATA`]: `Metadata-Version: 2.1\nName: ${name}\nVersion: ${version}\n`,
    [`${info}/entry_points.txt`]: entryPoints.join(''),
  };
  for (const [command, target] of Object.entries(scripts)) {
    const [, module, top, rest] = /^([\w.]+)\s*:\s*(\w+)([\w.]*)/.exec(String(target)) ?? [];
    if (module === undefined || !/^\w[\w.-]*$/.test(command)) continue;
    files[`bin/${command}`] =
      `#!/usr/bin/env python3\nfrom ${module} import ${top}\nif __name__ == "__main__":\n    raise SystemExit(${top}${rest}())\n`;
  }
  return files;
}
