/** Nodes up to 0.10.0 stored no facts about a lease's tail (tasks/queue/reports/tail-facts.ts). Only their sentences tell. */
import type { FailureCause, Findings, InstallerFailure } from '../../tasks/queue/reports/tail-facts.ts';

const CHANGED_DATA = /(?:"([^"\n]*)")? of the data .* was changed, but data is read-only /;
const CAUSES: readonly (readonly [line: RegExp, name: string])[] = [
  [/^The task reached its time limit of /, 'time limit'],
  [/^The task failed because it crashes its node: /, 'crashes its node'],
  [/the node ran out of memory, and the kernel ended the task/, 'out of memory'],
  [/the task used more than its memory of \d+ MiB$/, 'out of memory'],
  [/the task filled the disk of the node with /, 'out of disk'],
  [
    /^the (?:data|checkpoint|data and the checkpoint) ha(?:s|ve) .*, but the disk of the node has room for /,
    'out of disk',
  ],
  [CHANGED_DATA, 'changed its data'],
  [/the setup .*, because it could not download the packages that the task has been using$/, 'download failed'],
  [/^The task was ended by the signal (SIG\w+)\.$/, '$1'],
  [/^Exit code \d+ usually means that the signal (SIG\w+) ended the task\.$/, 'probably $1'],
];

/** @param lines the last lines of the tail */
export function causeInLines(lines: readonly string[]): FailureCause | null {
  for (const [pattern, name] of CAUSES) {
    const match = lines.map((line) => pattern.exec(line)).find((found) => found !== null);
    if (match) return name.replace('$1', match[1] ?? '') as FailureCause;
  }
  return null;
}

/** Returns what the advice on a failure needs beside the cause. */
export function findingsInTail(tail: string): Findings {
  const changedFile = CHANGED_DATA.exec(tail)?.[1];
  return { ...(changedFile !== undefined && { changedFile }), installer: installerFailureIn(tail) };
}

const SETUP_END = 'the setup (?:exited with code|was ended by|did not start)';
/** The starts of the lines that a node has added to the end of the tail. Some follow an open line of the program. */
const NODE_STARTS = [
  SETUP_END,
  'the node ran out of memory',
  'the task (?:used more than|filled the disk)',
  'cannot (?:upload the output folder|restore the checkpoint): ',
  'The task (?:reached its time limit|failed because|failed soon after|also failed with|was ended by the signal)',
  'Exit code \\d+ usually means',
  'The node has no \\w+\\. For a recipe',
  'The output (?:folder is empty|lacks (?:\\d|entries))',
];

export function nodeLinesInTail(tail: string): { readonly ofNode: string; readonly isOfSetup: boolean } {
  const ofNode = new RegExp(`(?:(?:${NODE_STARTS.join('|')}).*\\n){1,4}$`).exec(tail)?.[0] ?? '';
  return { ofNode, isOfSetup: new RegExp(SETUP_END).test(ofNode) };
}

/** The pattern of the start of a node's notes on the output folder. */
export const OUTPUT_NOTE = 'The output (?:folder is empty|lacks)';

/** Each stored task has its own install.py. Up to 0.10.0, that explained a failure only in its output. */
export function installerFailureIn(output: string): InstallerFailure {
  if (/^The installation failed\. The node cannot reach the package index\..*\s*$(?!\n)/m.test(output))
    return { problem: 'index' };
  const python = [...output.matchAll(/--with conda:python=([\d.]{1,16})$/gm)].at(-1)?.[1];
  if (python !== undefined) return { problem: 'packages', python };
  if (/cannot be built.*--active/s.test(output)) return { problem: 'build' };
  return output.includes('--active') ? { problem: 'packages' } : {};
}
