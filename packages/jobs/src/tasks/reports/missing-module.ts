/** Tells the user of a Python task that lacks its packages how to install them. */

import { basename } from 'node:path';
import type { TaskView } from '@synkti/aws/tasks/view';
import type { Advice } from '@synkti/client/terminal';
import { START } from '@synkti/core/tasks/queue/files/run-layout';
import { excerptOf } from '@synkti/core/tasks/queue/reports/excerpt';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import type { PackedFolder } from '../upload/workdir.ts';

const DEPENDENCY_FILES = ['requirements.txt', 'uv.lock', 'poetry.lock', 'environment.yml', 'environment.yaml'];
const PIP_SETUP = "--setup 'pip install -r requirements.txt'";

export const SYNKTI_MODULE_TEXT =
  'A task has only synkti.checkpoint and synkti.report, which "synkti run" puts on its PYTHONPATH. Do not install synkti from PyPI, because that name is not ours.';

/**
 * Returns a note if a Python task sends a dependency file, but has no setup. This is only a note, because an AMI can
 * have the packages.
 */
export function uninstalledNotes({ work, workdir }: TaskSpec, folders: readonly PackedFolder[]): Advice[] {
  const program = work.kind === 'process' ? basename(work.command[0] ?? '') : '';
  if (workdir?.setup !== undefined || !/^python[\d.]*$|\.py$/.test(program)) return [];
  const paths = folders.find(({ sha256 }) => sha256 === workdir?.sha256)?.paths ?? [];
  const file = DEPENDENCY_FILES.find((name) => paths.includes(name));
  if (file === undefined) return [];
  const setup = file === DEPENDENCY_FILES[0] ? PIP_SETUP : 'a --setup';
  return [
    {
      text: `nothing installs the packages of ${file}.`,
      fix: `Add ${setup}, or use "synkti run", which installs them.`,
    },
  ];
}

/** Returns a sentence if the task has failed because Python has missed a module. */
export function missingModuleAdvice({ state, lease }: TaskView, spec: TaskSpec | null): string[] {
  const tail = state === 'failed' ? excerptOf(lease) : '';
  const [, name] = /^ModuleNotFoundError: No module named '([\w.]{1,100})'\s*(?![\s\S])/m.exec(tail) ?? [];
  if (name === undefined || spec?.work.kind !== 'process') return [];
  if (/^synkti(\.|$)/.test(name)) return [SYNKTI_MODULE_TEXT];
  const isRun = spec.work.command[1] === START;
  const fix =
    spec.workdir?.setup !== undefined
      ? 'add its package to those that the setup installs, and update your lock file if you have one.'
      : isRun
        ? 'list its package in a requirements.txt, or use --active.'
        : `install its package, as with ${PIP_SETUP}, or use "synkti run".`;
  return [
    `The task cannot find the module ${name}. If that is your own code, send the folder that contains it with ${isRun ? '--project' : '--workdir'}. Otherwise, ${fix}`,
  ];
}
