/** How `up` and `down` talk to the user. */
import { wrap } from '@synkti/client/terminal';
import { confirm } from '../actions/confirm.ts';
import type { CommandSession } from '../session.ts';
import { writeError, writeOut } from '../terminal.ts';

/** Wraps sentences. Indented lines are commands or rows of a table, and stay whole. */
export const linesText = (lines: readonly string[]): string =>
  `${lines.flatMap((line) => (/^\S/.test(line) ? wrap(line, 80) : line)).join('\n')}\n`;

/** With `--json`, stdout has only the result. */
export const tell = ({ json, suggest }: CommandSession, ...lines: readonly string[]): void =>
  (json ? writeError : writeOut)(linesText(lines.map(suggest)));

export const placeText = ({ region, endpoint }: CommandSession, account: string): string =>
  `account ${account}, Region ${region}${endpoint === null ? '' : `, at ${endpoint}`}`;

/** @throws UserError without a terminal */
export async function agrees(session: CommandSession, question: string, signal: AbortSignal): Promise<boolean> {
  const answer = await confirm(session, question, signal, 'Use --yes to continue.');
  if (!answer) tell(session, 'Nothing was changed.');
  return answer;
}
