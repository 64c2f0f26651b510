/** `synkti tasks get --live`: downloads files of a running task. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { countText, showBytes } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { getLiveFiles, type LiveCopyState, openInspection } from '@synkti/jobs/inspect';
import { printResult } from '../session.ts';
import { stoppable } from '../signals.ts';
import { writeError, writeOver } from '../terminal.ts';
import { endText } from './follow.ts';
import { type GetFlags, hideFromSubmissions } from './get.ts';
import type { ClusterQueue } from './place.ts';

const sizeText = ({ found, transferredBytes }: LiveCopyState): string =>
  `${found === null ? '' : `${countText(found.files, 'file')}, ${showBytes(found.bytes)}; `}${showBytes(transferredBytes)} transferred`;

/** @throws UserError */
export function checkLiveFlags({ live, follow }: GetFlags): void {
  // The parser takes the next flag for the path if that is missing.
  if (live === undefined ? follow !== true : !/^(-|$)/.test(live)) return;
  throw new UserError(
    `${live === undefined ? '--follow needs --live with' : '--live needs'} a path in the task's working directory, such as:\n  --live runs`,
  );
}

/** @returns the exit code. @throws UserError, AwsFailure */
export function getLive(queue: ClusterQueue, operands: readonly string[], flags: GetFlags): Promise<number> {
  const { session, cluster } = queue;
  const [name = '', folder = name] = operands;
  const { live: path = '', follow: follows = false, force = false } = flags;
  const status = (text: string): void => void (process.stderr.isTTY && writeOver(text));
  const note = (text: string): void => {
    status('');
    writeError(`${session.suggest(text)}\n`);
  };
  // A copy that keeps changing in the user's project would make each submission differ from the last.
  let isNew = !existsSync(folder);
  const onProgress = (copied: LiveCopyState): void => {
    if (isNew && existsSync(folder)) {
      isNew = false;
      note(`Copying ${path} into the new folder ${folder}.`);
      hideFromSubmissions(folder);
    }
    status(sizeText(copied));
  };
  return stoppable(async (signal) => {
    const options = { path, folder, follows, force, note, onProgress, explain: session.explain };
    const copied = await getLiveFiles(await openInspection(queue, signal), name, options).finally(() => status(''));
    if (signal.aborted) {
      note('synkti: Stopped copying. The task is not affected. To resume, repeat the command.');
      return 130;
    }
    const { task, found, conflicts, ...rest } = copied;
    const result = {
      cluster,
      folder: resolve(folder),
      ...found,
      ...rest,
      tasks: [{ id: task.id, run: task.run }],
      conflicts: [...conflicts],
    };
    const text =
      conflicts.size === 0
        ? `Copied ${path} of ${task.id} into ${folder}: ${sizeText(copied)}.`
        : `Not copied into ${folder}: ${conflicts.size} of ${countText(Math.max(conflicts.size, found?.files ?? 0), 'file')}.`;
    printResult(session, result, () => `${text}\n`);
    if (follows) writeError(session.suggest(endText(task)));
    return conflicts.size > 0 ? 2 : follows && task.state !== 'done' ? 1 : 0;
  });
}
