/** `synkti tasks get`: downloads the files of a task. */

import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { tasksOf } from '@synkti/aws/tasks/room';
import { columns } from '@synkti/client/terminal';
import { valuesText } from '@synkti/core/tasks/queue/arrays/each';
import { unchangedText } from '@synkti/core/tasks/queue/files/unchanged-files';
import { countText, several, showBytes } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { type GetResult, getWithRescued, hideDownload, sampleKept, subfolderOf } from '@synkti/jobs/download';
import { chooseDefaultDownload } from '@synkti/jobs/run';
import { noteText } from '../notes.ts';
import { type CommandSession, printResult } from '../session.ts';
import { stoppable } from '../signals.ts';
import { writeError } from '../terminal.ts';
import { carriedNotes } from './follow.ts';
import { byIndex } from './list.ts';
import type { Records } from './place.ts';
import { startProgress } from './progress.ts';
import { credentialsNote, keptAdvice, leftOutNote, outsideNote } from './stored-files.ts';

export interface GetFlags {
  readonly checkpoint?: boolean;
  readonly failed?: boolean;
  readonly kept?: boolean;
  readonly live?: string;
  readonly follow?: boolean;
  readonly force?: boolean;
}

/** @returns the exit code. @throws UserError, AwsFailure */
export async function get(place: Records, operands: readonly string[], flags: GetFlags): Promise<number> {
  const { session, cluster } = place;
  const [name = '', folder = name] = operands;
  const asked = flags.checkpoint === true ? 'checkpoint' : flags.kept || flags.failed ? 'kept files' : null;
  const what = asked ?? (await chooseDefaultDownload(place, name));
  if (asked === null && what === 'kept files')
    writeError(`${name} has no output, so you get the files that it wrote.\n`);
  // Users name a folder, or download an output, to go on with those files. Kept files are only for a look.
  const staysHere = what === 'kept files' && operands.length === 1 && !existsSync(folder);
  const client = await session.client('s3');
  const progress = startProgress(`Downloading ${name}`);
  const waiting = place.spec && {
    leaseMs: tasksOf(place.spec).leaseMs,
    onWait: (text: string) => writeError(`${text}\n`),
  };
  const options = {
    ...place,
    client,
    name,
    folder,
    what,
    ...(waiting && { waiting }),
    force: flags.force === true,
  } as const;
  const both = await stoppable((signal) =>
    getWithRescued({ ...options, signal, onProgress: progress.update }).catch((error: unknown) => {
      if (signal.aborted) return null;
      throw error;
    }),
  ).finally(progress.clear);
  if (both === null) {
    writeError(
      `synkti: Canceled.${what === 'checkpoint' ? '' : ' Repeat the command to download the remaining files.'}\n`,
    );
    return 130;
  }
  const { got, rescued } = both;
  if (staysHere && got.tasks.length > 0) hideFromSubmissions(folder);
  if (got.hiddenNote !== null) writeError(`${got.hiddenNote}\n`);
  const { files, bytes, unchanged, unchangedOutput, missing, kept, exposures } = got;
  const tasks = got.tasks.map(({ id, run, values, carriedFrom }) => ({ id, run, values, carriedFrom }));
  const result = { cluster, folder: resolve(folder), files, bytes, unchanged, unchangedOutput, tasks, missing };
  const leftOut = kept.flatMap(({ task, leftOut }) => leftOut.map((one) => ({ id: task.id, ...one })));
  const credentials = exposures.map(({ task, credentials }) => ({ id: task.id, ...credentials }));
  const lists = { ...(what === 'kept files' && { leftOut }), ...(credentials.length > 0 && { credentials }) };
  printResult(
    session,
    { ...result, ...lists, rescued: rescued.download },
    () => gotText(got) + valuesTable(got, name, folder, session),
  );
  const isOneOfMany = got.tasks.some(({ array }) => array === name);
  // An output that has only files of the workdir counts as empty too.
  const others = what === 'output' ? await sampleKept(place.store, got.tasks) : [];
  writeError(
    carriedNotes(got.tasks).map(noteText).join('') +
      rescued.text +
      outsideNote(kept) +
      leftOutNote(kept, isOneOfMany) +
      keptAdvice(others, isOneOfMany, session.suggest) +
      credentialsNote(exposures, place.store.bucket, session.suggest),
  );
  if (missing.length === 0) return 0;
  const ids = several(missing.map(({ id }) => id));
  const count = `${missing.length} of ${tasks.length + missing.length} tasks ${missing.length === 1 ? 'has' : 'have'}`;
  writeError(`synkti: ${count} no ${what}: ${ids}.\n${session.suggest(missing[0]?.why ?? '')}\n`);
  return 1;
}

export function hideFromSubmissions(folder: string): void {
  if (hideDownload(folder))
    writeError(`New tasks will not receive the folder ${folder} unless you pass it to --data or --workdir.\n`);
}

const MOST_ROWS = 50;

/** Says which folder has the results of which values. Returns an empty text unless the tasks belong to a sweep. */
export function valuesTable({ tasks }: GetResult, name: string, folder: string, { suggest }: CommandSession): string {
  const rows = tasks
    .filter(({ values }) => values !== undefined)
    .sort(byIndex)
    .map((task) => [task.array === name ? join(folder, subfolderOf(task)) : folder, valuesText(task.values)]);
  if (rows.length === 0) return '';
  const table = `\n${printable(columns([['FOLDER', 'VALUES'], ...rows.slice(0, MOST_ROWS)]))}\n`;
  if (rows.length <= MOST_ROWS) return table;
  return `${table}... and ${rows.length - MOST_ROWS} more. To list all:\n${suggest(`  synkti tasks list ${name} --all`)}\n`;
}

function gotText({ tasks, files, bytes, unchanged, unchangedOutput, what, folder }: GetResult): string {
  if (tasks.length === 0) return '';
  const whose =
    tasks.length === 1 ? `${what} of ${tasks[0]?.id}` : `${what.replace(/s?$/, 's')} of ${tasks.length} tasks`;
  if (files === 0) return `The ${whose} contained no files.\n`;
  const kept = unchanged === 0 ? '' : ` The folder already had ${unchanged === files ? 'all' : unchanged} of them.`;
  const old = unchangedOutput === null ? '' : `${unchangedText(unchangedOutput)}\n`;
  return `Downloaded the ${whose} to ${folder}: ${countText(files, 'file')}, ${showBytes(bytes)}.${kept}\n${old}`;
}
