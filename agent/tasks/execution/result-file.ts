/** Takes the file SYNKTI_RESULT_FILE from a program that has succeeded. */
import { lstat } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { resultKey } from '@synkti/core/tasks/queue/keys';
import {
  MAX_INLINE_RESULT_BYTES,
  MAX_RESULT_BYTES,
  RESULT_TOO_LARGE,
  type ResultFile,
} from '@synkti/core/tasks/queue/reports/result-file';
import { messageOf } from '@synkti/core/text/error-message';
import { MINUTE_MS } from '@synkti/core/units';
import { withDeadline } from '../bucket/requests.ts';
import { readRegularFile } from '../files/open-folder.ts';
import type { ProgramExit } from '../program/program.ts';
import type { ExecutionContext } from './execution-options.ts';
import type { ExecutionStreams } from './execution-streams.ts';

interface ResultOptions extends Pick<ExecutionContext, 'spec' | 'fencingToken' | 'transfer' | 'note'> {
  readonly folders: { readonly resultPath: string };
  readonly user: number | null;
  readonly streams?: Pick<ExecutionStreams, 'readHiddenResult'>;
}

export interface ExitWithResult extends ProgramExit {
  readonly resultFile?: ResultFile;
}

const UPLOAD_TIMEOUT_MS = 5 * MINUTE_MS;

/**
 * Adds the program's result file to its exit, if it has succeeded and has written one. A long result is uploaded before
 * the task counts as done. If that fails, so does the execution, without using a retry. A file that is too large or
 * unreadable is recorded as a problem of the result.
 */
export async function withResultFile(
  exit: ProgramExit,
  options: ResultOptions,
  abort: AbortSignal,
): Promise<ExitWithResult> {
  const { user, note } = options;
  const path = options.folders.resultPath;
  if (exit.exitCode !== 0) return exit;
  const stats = await lstat(path).catch(() => null);
  if (stats === null) {
    const line = await options.streams?.readHiddenResult();
    return line ? withResultBody(exit, line, options, abort) : exit;
  }
  if (!stats.isFile()) {
    note('SYNKTI_RESULT_FILE does not count, because it is not a regular file. Write the result to that path itself.');
    return exit;
  }
  const withResult = (resultFile: ResultFile): ExitWithResult => ({ ...exit, resultFile });
  if (stats.size > MAX_RESULT_BYTES) return withResult({ problem: RESULT_TOO_LARGE });
  // With the permissions of the task, so that a hard link cannot publish a file of the agent.
  const body = await readRegularFile(`/${basename(path)}`, MAX_RESULT_BYTES, { root: dirname(path), user }).catch(
    () => null,
  );
  if (body === null) return withResult({ problem: 'was not readable for the node (give it the mode 644)' });
  return withResultBody(exit, body, options, abort);
}

async function withResultBody(
  exit: ProgramExit,
  body: Buffer,
  { spec, fencingToken, transfer }: ResultOptions,
  abort: AbortSignal,
): Promise<ExitWithResult> {
  if (body.length <= MAX_INLINE_RESULT_BYTES) return { ...exit, resultFile: { text: body.toString() } };
  try {
    await withDeadline(UPLOAD_TIMEOUT_MS, abort, (signal) =>
      transfer.put(resultKey(spec, fencingToken), body, { contentType: 'application/json', signal }),
    );
    return { ...exit, resultFile: {} };
  } catch (error) {
    return {
      ...exit,
      exitCode: null,
      problem: `cannot upload the result file: ${messageOf(error)}`,
      isNodeProblem: true,
    };
  }
}
