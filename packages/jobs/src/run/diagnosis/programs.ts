/** Explains a failure for lack of a program, or of a package of R. */
import { existsSync } from 'node:fs';
import { join, posix } from 'node:path';
import { commandOf } from '@synkti/core/tasks/queue/files/run-layout';
import { listsNodePackage, NODE_PROGRAM, nodeSetup } from '../dependencies/node-modules.ts';
import { requiredUv } from '../dependencies/uv-config.ts';
import type { Project } from '../project.ts';
import { outerFolders } from '../surroundings.ts';
import { couldUseActive, type FailureRule, lastMatch, type PreflightCheck, takesPackages, USE_ACTIVE } from './rule.ts';

const packagesOfSameName = (names: string, prefix = ''): [string, string][] =>
  names.split(' ').map((name) => [name, prefix + name]);

/** The packages of well-known programs. The package with the name of any other program could be a stranger's. */
const PACKAGE_BY_PROGRAM: ReadonlyMap<string, string> = new Map([
  ...packagesOfSameName(
    'accelerate dvc ipython jupyter jupytext kedro luigi marimo mlflow papermill poetry pytest snakemake',
  ),
  ...packagesOfSameName(
    'cmake ffmpeg gfortran git gnuplot jq julia just make pandoc parallel pixi quarto sox tesseract unzip wget',
    'conda:',
  ),
  ...Object.entries({
    torchrun: 'torch',
    ffprobe: 'conda:ffmpeg',
    dot: 'conda:graphviz',
    java: 'conda:openjdk',
    node: 'conda:nodejs',
    npm: 'conda:nodejs',
    npx: 'conda:nodejs',
    cargo: 'conda:rust',
    rustc: 'conda:rust',
    gcc: 'conda:c-compiler',
    cc: 'conda:c-compiler',
    'g++': 'conda:cxx-compiler',
  }),
]);

/**
 * The messages of shells, and those of make, env, and Python, which can also be about a file. The stand-ins of
 * packages/local-cluster/src/empty-python.ts print that of a shell, followed by advice.
 */
const NOT_FOUND =
  /(?:^|: )([\w.+-]+): (?:command )?not found$|^([\w.+-]+): not found\. |^(?:make(?:\[\d+\])?|\S*env): ['‘]?([\w.+-]+)['’]?: No such file/gm;
const NOT_STARTED = /_execute_child[\s\S]{0,400}?No such file or directory: (?:PosixPath\()?'([\w.+-]+)'/g;
/** The programs of rustup look for their toolchain in the home folder, and a task has another one. */
const NO_TOOLCHAIN = /rustup could not choose a version of (cargo|rustc) to run/g;

const R_BASE_PACKAGES =
  'base compiler datasets graphics grdevices grid methods parallel splines stats stats4 tcltk tools utils'.split(' ');
const R_PACKAGE_USE =
  /\b(?:library|require)\(\s*["']?([A-Za-z][A-Za-z\d.]+)["']?\s*(?!,\s*character)[,)]|\b([A-Za-z][A-Za-z\d.]+)::/g;

/** Returns R, and the packages that the command's scripts load, as values of `--with`. */
function rPackages(project: Project, command: readonly string[]): string[] {
  const scripts = project.search((path, text) =>
    /\.(r|rmd|qmd)$/i.test(path) ? [{ path, text: text.replace(/#.*/g, '') }] : [],
  );
  const texts = new Set([command.join(' ')]);
  // A command such as make can run any of the scripts.
  const runsAll = !/^R(script)?$/.test(command[0] ?? '');
  for (const caller of texts) {
    for (const { path, text } of scripts) if (runsAll || caller.includes(posix.basename(path))) texts.add(text);
  }
  const names = [...texts].flatMap((text) =>
    [...text.matchAll(R_PACKAGE_USE)].map(([, loaded, named]) => (loaded ?? named ?? '').toLowerCase()),
  );
  const others = names.filter((name) => !R_BASE_PACKAGES.includes(name) && name !== ownRPackage(project));
  return ['base', ...new Set(others)].map((name) => `conda:r-${name}`);
}

/** Returns the name in the project's DESCRIPTION file, in lower case, if the project is an R package. */
const ownRPackage = (project: Project): string | undefined =>
  project.search((path, text) =>
    path === 'DESCRIPTION' ? (/^Package: *(\S+)/m.exec(text)?.[1]?.toLowerCase() ?? []) : [],
  )[0];

/** Warns if the command needs R or Rust, but nothing installs it. Such a command can work with `--local`, and then fail in AWS. */
export const checkUnlistedLanguage: PreflightCheck = (planned) => {
  const { project, command, wanted, draft } = planned;
  const [isR, isRust] = [command[0] === 'Rscript', /^(cargo|rustc)$/.test(command[0] ?? '')];
  if (!(isR || isRust) || !takesPackages(planned) || draft.packages.isConda) return null;
  return {
    text: `the default nodes in AWS have no ${isR ? 'R' : 'Rust'}.`,
    fix: `An environment.yml can list ${isR ? 'r-base' : 'rust'}, and so can the command.`,
    remedy: 'add-language',
    changes: { with: [...wanted.with, ...(isR ? rPackages(project, command) : ['conda:rust'])] },
    isRepeated: true,
  };
};

/** Explains a missing program, R package, or `node_modules`, and proposes the options that would provide it. */
export const explainMissingProgram: FailureRule = (failure) => {
  const { project, task, wanted, tail } = failure;
  const command = commandOf(task);
  const rPackage = lastMatch(tail, /there is no package called ['‘]([\w.]+)['’]/g);
  const name =
    rPackage === undefined
      ? (lastMatch(tail, NOT_FOUND) ?? lastMatch(tail, NOT_STARTED) ?? lastMatch(tail, NO_TOOLCHAIN))
      : 'Rscript';
  const needsNodeModules =
    name === undefined
      ? /\b(ERR_)?MODULE_NOT_FOUND\b/.test(tail)
      : NODE_PROGRAM.test(name) ||
        existsSync(join(project.root, project.fromRoot('node_modules/.bin'), name)) ||
        // A program can have another name than its package, as `tsc` does.
        (!PACKAGE_BY_PROGRAM.has(name) && (NODE_PROGRAM.test(command[0] ?? '') || listsNodePackage(project, name)));
  const setup = needsNodeModules && takesPackages(failure) ? nodeSetup(project) : undefined;
  if (setup !== undefined) {
    const node = NODE_PROGRAM.test(name ?? '') && { with: [...wanted.with, 'conda:nodejs'] };
    return { ...setup, changes: { ...setup.changes, ...node } };
  }
  if (name === undefined) return null;
  if (name === command[0] && project.has(project.fromRoot(name))) {
    return {
      text: `${name} is a file of yours, which is not on the PATH.`,
      remedy: 'own-program',
      changes: { command: [`./${name}`, ...command.slice(1)] },
    };
  }
  const lacks = `The task lacks ${rPackage === undefined ? `the program ${name}` : `the R package ${rPackage}`}`;
  if (!takesPackages(failure)) return { text: `${lacks}. Add it to your ${wanted.hasSetup ? 'setup' : 'image'}.` };
  // The package of that name in an index would not be the user's version.
  const own = [project.root, ...outerFolders(project)].find((folder) =>
    [name, `src/${name}`].some((path) => existsSync(join(folder, path, '__init__.py'))),
  );
  if (own !== undefined) {
    const changes = own !== project.root ? { project: own } : couldUseActive(failure, name) ? USE_ACTIVE : undefined;
    const text = `${lacks}, which belongs to your own package in ${own}.`;
    return changes ? { text, remedy: 'own-package', changes } : { text };
  }
  if (couldUseActive(failure, name))
    return {
      text: `${lacks}. Your active environment has ${name}.`,
      remedy: 'active-for-program',
      changes: USE_ACTIVE,
    };
  const isR = /^R(script)?$/.test(name);
  const needed = isR
    ? rPackages(project, [...command, `${rPackage ?? 'base'}::`])
    : [name === 'uv' ? `uv${requiredUv(project)}` : (PACKAGE_BY_PROGRAM.get(name) ?? [])].flat();
  const all = [...new Set([...wanted.with, ...needed])];
  if (all.length > wanted.with.length) {
    return {
      text: `${lacks}.${isR ? ' An environment.yml can list R and its packages, and so can the command.' : ''}`,
      remedy: 'add-program',
      changes: { with: all },
    };
  }
  return {
    text: `${lacks}. Check its spelling, or name its package: --with NAME for PyPI, or --with conda:NAME for conda-forge.`,
  };
};
