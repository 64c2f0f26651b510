import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { splitCommand } from '@synkti/core/text/split-command';

export const SYNKTI = join(import.meta.dirname, '../../../dist/synkti.mjs');

/** Runs a command as the page shows it, with the built command line. */
export const runOffered = (text: string, options: { readonly cwd?: string; readonly env?: NodeJS.ProcessEnv } = {}) =>
  new Promise<{ code: unknown; stdout: string; stderr: string }>((resolve) => {
    execFile(
      process.execPath,
      [SYNKTI, ...splitCommand(text, 'The command').slice(1)],
      options,
      (error, stdout, stderr) => resolve({ code: error?.code ?? 0, stdout, stderr }),
    );
  });
