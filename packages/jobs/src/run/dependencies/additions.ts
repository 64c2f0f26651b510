/** Adds the packages of `--with`, which win over the project's versions, and a command's tools, which do not. */
import { posix } from 'node:path';
import { UserError } from '@synkti/core/text/user-error';
import type { Project } from '../project.ts';
import { condaName, condaStep } from './conda.ts';
import { isSynktiPackage } from './requirements.ts';
import { type CondaStep, withoutCredentials } from './source.ts';

export interface Additions {
  /** The requirements of pip. Their paths start at the project's root. */
  readonly pip: readonly string[];
  readonly conda: readonly string[];
  readonly paths: readonly string[];
}

const LOCAL_REQUIREMENT =
  /^([\w.-]+\s*@\s*)?(?:file:(?:\/\/)?)?(\.[^[]*|[^:@;[]*(?:\/[^[]*|\.whl|\.tar\.gz|\.zip))(\[.*\])?$/;
const REMOTE_REQUIREMENT = /^(\w[\w.-]*\s*(\[.*\])?\s*($|[<>;(@]|[=~!]=)|[\w+]+:\/\/)/;

/**
 * Sorts the values of `--with` into requirements of pip, packages of conda, and the local paths that they need. It
 * drops Synkti's own package, and refuses a URL with credentials.
 *
 * @throws UserError
 */
export function readAdditions({ root, directory }: Project, values: readonly string[]): Additions {
  const [pip, conda, paths]: [string[], string[], string[]] = [[], [], []];
  // As in uv, a comma separates packages, unless it separates extras or bounds.
  for (const value of values.flatMap((one) =>
    /:\/\/|;/.test(one) ? one : one.split(/\s*,\s*(?=[a-z])(?![^[]*\])/i),
  )) {
    if (withoutCredentials(value) !== value) {
      throw new UserError(
        'A --with URL contains credentials, which anyone who can read the task would see.\nPut the wheel into the project, and specify its path.',
      );
    }
    const [, name = '', written, extras = ''] = LOCAL_REQUIREMENT.exec(value) ?? [];
    if (isSynktiPackage(value.replace(/^conda:/, ''))) continue;
    if (/^conda:\w/.test(value)) conda.push(value.slice('conda:'.length));
    else if (written !== undefined) {
      const path = posix.relative(root, posix.resolve(root, directory, written)) || '.';
      paths.push(path);
      pip.push(`${name}./${path}${extras}`);
    } else if (REMOTE_REQUIREMENT.test(value)) pip.push(value);
    else
      throw new UserError(
        `--with ${value} does not specify a package.\nUse a form such as numpy, numpy==2.1.0, ./lib, or conda:ffmpeg=7.`,
      );
  }
  return { pip, conda, paths };
}

/**
 * Adds the conda packages of `--with` and of the command's tools to a step. A project without a conda environment gets
 * one, so that libraries of conda work as well as its programs.
 */
export function extendCondaStep(
  step: CondaStep | undefined,
  added: Additions,
  tools: Additions,
): CondaStep | undefined {
  if (added.conda.length + tools.conda.length === 0) return step;
  const withoutNamesOf = (specs: readonly string[], others: readonly string[]): string[] =>
    specs.filter((one) => !others.map(condaName).includes(condaName(one)));
  const packages = withoutNamesOf(step?.packages ?? [], added.conda);
  const more = condaStep(step?.channels ?? [], [
    ...added.conda,
    ...withoutNamesOf(tools.conda, [...packages, ...added.conda]),
  ]);
  const keepsPython = step === undefined && !more.packages.map(condaName).includes('python');
  return { ...step, channels: more.channels, packages, added: more.packages, keepsPython };
}
