/**
 * The one Node.js process of a program that uses the Python API: python/synkti/_bridge.py starts it. Each line of stdin is
 * a request, and each line of stdout is a reply or a note. It ends with its stdin, so also when the program is killed.
 */

import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Advice, completeCommandLines, completeCommands, type Selection } from '@synkti/client/terminal';
import { messageOf } from '@synkti/core/text/error-message';
import { printable } from '@synkti/core/text/printable';
import { UserError } from '@synkti/core/text/user-error';
import { MINUTE_MS } from '@synkti/core/units';
import { adviceText } from '@synkti/jobs/run';
import { writeOut } from '../terminal.ts';
import { cancelUnnamedWork, closeExecutor, EXECUTOR_METHODS } from './executor.ts';
import { type ClusterConnection, type Target, withConnection } from './places.ts';
import { TASK_METHODS } from './tasks.ts';

const METHODS = { ...TASK_METHODS, ...EXECUTOR_METHODS };
/** These add tasks, so the local cluster must have the program's Python. */
const SUBMITTING: readonly (keyof typeof METHODS)[] = ['submit', 'openExecutor'];

interface Request {
  readonly id: number;
  /** The last two need no cluster, and get no reply. */
  readonly method: keyof typeof METHODS | 'abort' | 'closeExecutor';
  readonly target: Target;
  /** The program's variables, if they have changed since its last request. */
  readonly environment?: NodeJS.ProcessEnv;
  readonly params: never;
}

/** With escapes, the control characters of a log or a result reach Python unchanged. */
const escaped = (char: string): string => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`;
const send = (message: object): void => writeOut(`${JSON.stringify(message).replace(/[^ -~]/g, escaped)}\n`);
const running = new Map<number, { readonly abort: AbortController; readonly end: Promise<void> }>();

/** A notebook can set these variables itself, and then the terminal into which a command is pasted lacks them. */
const selectionOf = ({ access, variables }: Target): Selection => ({
  cluster: variables.SYNKTI_CLUSTER || undefined,
  profile: variables.AWS_PROFILE || undefined,
  region: variables.AWS_REGION || variables.AWS_DEFAULT_REGION || undefined,
  endpoint: variables.AWS_ENDPOINT_URL || undefined,
  ...access,
});

async function answer(
  { id, target, params }: Request,
  method: keyof typeof METHODS,
  signal: AbortSignal,
): Promise<void> {
  const suggest = (text: string): string => printable(completeCommands(text, selectionOf(target)));
  const note = (text: string): void => send({ note: suggest(text) });
  const advise = (advice: readonly Advice[]): void => {
    for (const one of advice)
      send({ note: printable(completeCommandLines(adviceText(one, false), selectionOf(target))) });
  };
  try {
    const work = (connection: ClusterConnection): Promise<unknown> =>
      METHODS[method]({ ...connection, signal, note, advise, suggest }, params);
    send({
      id,
      value: (await withConnection(target, { submits: SUBMITTING.includes(method), onNote: note }, work)) ?? null,
    });
  } catch (error) {
    send({ id, error: suggest(messageOf(error)), isUsage: error instanceof UserError });
  }
  running.delete(id);
}

process.stdout.on('error', () => {});
for await (const line of createInterface({ input: process.stdin })) {
  // A program that is killed can leave half of a line, so each whole one ends with a tab.
  if (!line.endsWith('\t')) break;
  const request = JSON.parse(line) as Request;
  const { id, method, environment } = request;
  if (environment !== undefined) {
    for (const name of Object.keys(process.env)) delete process.env[name];
    Object.assign(process.env, environment, { AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true' });
  }
  const abort = new AbortController();
  if (method === 'abort') running.get(id)?.abort.abort();
  else if (method === 'closeExecutor') closeExecutor(request.params);
  else running.set(id, { abort, end: answer(request, method, abort.signal) });
}
for (const { abort } of running.values()) abort.abort();
await Promise.race([
  Promise.all([...running.values()].map(({ end }) => end)).then(cancelUnnamedWork),
  sleep(MINUTE_MS),
]);
process.exit();
