import { createInterface } from 'node:readline/promises';
import { UserError } from '@synkti/core/text/user-error';
import type { CommandSession } from '../session.ts';
import { writeOut } from '../terminal.ts';

/** Asks for consent on the terminal. Only `y` and `yes` count as consent. @throws UserError when there is no terminal */
export async function confirm(
  session: CommandSession,
  question: string,
  signal: AbortSignal,
  advice = 'Use --yes to continue, or --dry-run to see the plan.',
): Promise<boolean> {
  if (session.json || process.stdin.isTTY !== true || process.stdout.isTTY !== true) {
    throw new UserError(`Cannot ask for confirmation because this is not a terminal. ${advice}`);
  }
  const prompt = createInterface({ input: process.stdin, output: process.stdout });
  // At this prompt, Ctrl-C reaches the readline interface, not the process.
  prompt.on('SIGINT', () => process.kill(process.pid, 'SIGINT'));
  try {
    const answer = await prompt.question(`${question} [y/N] `, { signal });
    return /^y(es)?$/i.test(answer.trim());
  } catch (error) {
    if (!signal.aborted) throw error;
    writeOut('\n');
    return false;
  } finally {
    prompt.close();
  }
}
