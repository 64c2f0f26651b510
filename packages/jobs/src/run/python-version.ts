/** Compares the Python that a project requires or expects with the cluster's, before a node starts for it. */

import type { Cluster } from '@synkti/client';
import type { Advice, Changes } from '@synkti/client/terminal';
import { NODE_PYTHONS, readClusterOrigin } from '@synkti/client/up';
import { PYTHON } from '@synkti/core/tasks/rules';
import { UserError } from '@synkti/core/text/user-error';

/**
 * True if a requirement such as `>=3.13` rules out every release of a version such as `3.12`. The setup decides all
 * other cases.
 */
export function excludesPython(required: string, version: string): boolean {
  return required.split(',').some((clause) => {
    const [, operator, minor, patch] = /^\s*([<>]=?|[=~]=)\s*3\.(\d+)(?:\.(\d+|\*))?\s*$/.exec(clause) ?? [];
    if (operator === undefined) return false;
    const minorDifference = Number(version.split('.')[1]) - Number(minor);
    if (operator === '<' && Number(patch ?? 0) === 0) return minorDifference >= 0;
    if (operator.startsWith('<')) return minorDifference > 0;
    return operator === '==' || (operator === '~=' && patch !== undefined)
      ? minorDifference !== 0
      : minorDifference < 0;
  });
}

export interface ExpectedPython {
  /** The first two numbers of the version. */
  readonly version: string;
  /** What asks for it, such as `.python-version`. */
  readonly origin: string;
  /** The options that give this version to one task. */
  readonly changes: Changes;
}

/** Warns if the cluster has another Python than the project expects. */
export function otherPythonAdvice({ session, spec }: Cluster, expected: ExpectedPython | undefined): Advice[] {
  const actual =
    session.local?.python?.version ?? spec.workloads.find(({ kind }) => kind === 'tasks')?.environment[PYTHON];
  return pythonAdvice(actual, expected);
}

/**
 * Warns if `actual` is not the expected version. Undefined stands for the Python of the AMI, and counts as different.
 */
export function pythonAdvice(actual: string | undefined, expected: ExpectedPython | undefined): Advice[] {
  if (expected === undefined || expected.version === actual) return [];
  const text = `${expected.origin} has Python ${expected.version}, but the task gets ${actual ?? "that of the node's AMI"}.`;
  return [{ text, remedy: 'expected-python', changes: expected.changes, isRepeated: true }];
}

/**
 * Checks that the cluster's Python can meet a requirement such as `>=3.12`.
 *
 * @throws UserError A cluster whose version is unknown passes.
 */
export async function refuseExcludedPython(cluster: Cluster, required: string): Promise<void> {
  const { local } = cluster.session;
  const origin = local ? null : await readClusterOrigin(cluster);
  const version = local?.python?.version ?? origin?.python;
  if (version == null || !excludesPython(required, version)) return;
  const problem = `The project requires Python ${required}, but cluster "${cluster.name}" has ${version}.`;
  const condaVersion = [...NODE_PYTHONS, '3.10', '3.9', '3.8'].find((one) => !excludesPython(required, one));
  const taskOnlyAdvice =
    condaVersion === undefined ? '' : `\nTo get one for this task only, add: --with conda:python=${condaVersion}`;
  if (origin === null)
    throw new UserError(`${problem}\nActivate an environment with a matching Python, and try again.${taskOnlyAdvice}`);
  const python = NODE_PYTHONS.find((one) => !excludesPython(required, one));
  if (python === undefined)
    throw new UserError(`${problem}\nNodes can have ${NODE_PYTHONS.join(', ')}.${taskOnlyAdvice}`);
  const change = origin.upCommand({ python }) ?? `Workload.tasks({ python: '${python}' }) in its app`;
  throw new UserError(`${problem}\nTo change the cluster:\n  ${change}`);
}
