/** Reads what packages/node-scripts/run/inputs.py has left in the folder of the marker. The task can write anything there. */
import { several } from '@synkti/core/text/format';
import { readRegularFile } from '../files/open-folder.ts';
import type { ProgramExit } from '../program/program.ts';

const MAX_BYTES = 64_000;
const MAX_PROBLEM = 1_000;
const MAX_NAMES = 15;

interface Options {
  readonly folders: { readonly markerFolder: string };
  readonly user: number | null;
  readonly note: (text: string) => void;
}

/**
 * Fails a task that has missed an input without a retry, whatever its exit code is. The file `problem` is shared with
 * `synkti.checkpoint`, because nodes of the previous release fail a task for that file too.
 */
export async function withMissedInputs(exit: ProgramExit, { folders, user, note }: Options): Promise<ProgramExit> {
  const read = async (name: string): Promise<string> =>
    String(await readRegularFile(`/${name}`, MAX_BYTES, { root: folders.markerFolder, user }).catch(() => ''));
  const text = (await read('problem')).slice(0, MAX_PROBLEM);
  if (text.startsWith('The task stopped, because ')) {
    return { exitCode: 1, signal: null, problem: text, cause: 'missing input', isPermanent: true };
  }
  const names = [...new Set((await read('library-variables')).match(/^\w{1,60}$/gm))].slice(0, MAX_NAMES);
  if (names.length === 0) return exit;
  if (exit.exitCode !== 0) return { ...exit, unsetVariables: names.join(' ') };
  note(
    `A library has read ${several(names, MAX_NAMES)}, which your shell sets, but the task lacks. If that can change the result, add --env NAME, or --secret NAME for a credential. If not, add --without NAME.`,
  );
  return exit;
}
