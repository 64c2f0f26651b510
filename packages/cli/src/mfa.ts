/** Asks for the code of a profile with `mfa_serial`. */
import { createInterface } from 'node:readline/promises';
import type { CodePrompt } from '@synkti/client';
import { UserError } from '@synkti/core/text/user-error';
import { writeError } from './terminal.ts';

/** Returns undefined if nobody can answer. The question goes to stderr, so the output of the command stays clean. */
export const codePrompt = (): CodePrompt | undefined =>
  process.stdin.isTTY === true && process.stderr.isTTY === true ? askForCode : undefined;

async function askForCode(device: string, signal: AbortSignal): Promise<string> {
  writeError(`MFA device: ${device}\n`);
  const prompt = createInterface({ input: process.stdin, output: process.stderr });
  // At this prompt, Ctrl-C reaches the readline interface, not the process.
  prompt.on('SIGINT', () => process.kill(process.pid, 'SIGINT'));
  const closed = new Promise<null>((resolve) => prompt.once('close', () => resolve(null)));
  try {
    for (;;) {
      const question = prompt.question('Code (each works only once): ', { signal }).catch(() => null);
      const code = (await Promise.race([question, closed]))?.replace(/\s/g, '');
      if (code === undefined) throw new UserError('No MFA code was entered.');
      if (/^\d{6}$/.test(code)) return code;
      writeError('A code has six digits.\n');
    }
  } finally {
    prompt.close();
  }
}
