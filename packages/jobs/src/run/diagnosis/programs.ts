/** Explains a failure for lack of a program, or of a package of R. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { commandOf } from '@synkti/core/tasks/queue/files/run-layout';
import { changesForActive } from '../dependencies/comparison.ts';
import { readTextOrEmpty } from '../dependencies/environment.ts';
import { listsNodePackage, NODE_PROGRAM, nodeSetup } from '../dependencies/node-modules.ts';
import { requiredUv } from '../dependencies/uv-config.ts';
import { outerFolders } from '../surroundings.ts';
import {
  couldUseActive,
  type FailureRule,
  lastMatch,
  type PreflightCheck,
  type RunFacts,
  takesPackages,
} from './rule.ts';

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
function rPackages({ project, sources, wanted }: RunFacts, missed = 'base'): string[] {
  // A command such as make can run any of the scripts.
  const names = (wanted.command?.[0] === 'Rscript' ? sources : project.code())
    .filter(({ path }) => /^$|\.(r|rmd|qmd)$/i.test(path))
    .flatMap(({ text }) =>
      [...text.replace(/#.*/g, '').matchAll(R_PACKAGE_USE)].map(([, one, other]) => one ?? other ?? ''),
    );
  // The project can be an R package itself.
  const own = /^Package: *(\S+)/m.exec(readTextOrEmpty(project.root, 'DESCRIPTION'))?.[1];
  const others = [...names, missed].filter((name) => name !== own).map((name) => name.toLowerCase());
  return ['base', ...new Set(others.filter((name) => !R_BASE_PACKAGES.includes(name)))].map(
    (name) => `conda:r-${name}`,
  );
}

/** Warns if the command needs R or Rust, but nothing installs it. Such a command can work with `--local`, and then fail in AWS. */
export const checkUnlistedLanguage: PreflightCheck = (planned) => {
  const { command, wanted, draft } = planned;
  const [isR, isRust] = [command[0] === 'Rscript', /^(cargo|rustc)$/.test(command[0] ?? '')];
  if (!(isR || isRust) || !takesPackages(planned) || draft.packages.isConda) return null;
  return {
    text: `the default nodes in AWS have no ${isR ? 'R' : 'Rust'}.`,
    fix: `An environment.yml can list ${isR ? 'r-base' : 'rust'}, and so can the command.`,
    remedy: 'add-language',
    changes: { with: [...wanted.with, ...(isR ? rPackages(planned) : ['conda:rust'])] },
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
    const changes =
      own !== project.root ? { project: own } : couldUseActive(failure, name) ? changesForActive(wanted) : undefined;
    const text = `${lacks}, which belongs to your own package in ${own}.`;
    return changes ? { text, remedy: 'own-package', changes } : { text };
  }
  if (couldUseActive(failure, name))
    return {
      text: `${lacks}. Your active environment has ${name}.`,
      remedy: 'active-for-program',
      changes: changesForActive(wanted),
    };
  const isR = /^R(script)?$/.test(name);
  const needed = isR
    ? rPackages(failure, rPackage)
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
