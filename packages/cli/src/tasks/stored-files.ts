/** What the commands say about the kept files of tasks, and about credentials among the files in the bucket. */

import { inParallel } from '@synkti/aws/parallel';
import { etagOf, type QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { LOCAL_BUCKET } from '@synkti/client/local';
import { wrap } from '@synkti/client/terminal';
import { leftOutText, OUTSIDE_FOLDERS } from '@synkti/core/tasks/queue/files/kept-files';
import { pathsText } from '@synkti/core/tasks/queue/files/path-list';
import { outputPrefix } from '@synkti/core/tasks/queue/keys';
import { isEmptyOutput } from '@synkti/core/tasks/queue/leases';
import { countText, showBytes } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { shellWord } from '@synkti/core/text/split-command';
import {
  type ExposedCredentials,
  isAllOutside,
  type KeptSummary,
  keptCommand,
  leftBehindNote,
  mayHaveKeptFiles,
  runName,
} from '@synkti/jobs/download';
import { terminalWidth } from '../table.ts';
import { writeError } from '../terminal.ts';
import type { Records } from './place.ts';

type Suggest = (text: string) => string;

export const keptSize = ({ files, bytes }: KeptSummary): string => `${countText(files, 'file')}, ${showBytes(bytes)}`;

export const keptJson = (kept: KeptSummary | undefined): object | null =>
  kept === undefined ? null : { files: kept.files, bytes: kept.bytes, leftOut: kept.leftOut };

const paragraph = (text: string): string => `${wrap(printable(text), Math.min(terminalWidth(), 100)).join('\n')}\n`;

export async function warnOfLeftFiles({ store, session }: Records, tasks: readonly TaskView[]): Promise<void> {
  writeError(session.suggest(await leftBehindNote(store, tasks)));
}

/** Names what the first task with such entries lacks. @param isOneOfMany whether the text has to name its task */
export function leftOutNote(kept: readonly KeptSummary[], isOneOfMany: boolean): string {
  const [first, ...others] = kept.filter(({ leftOut }) => leftOut.length > 0);
  if (first === undefined) return '';
  const lines = first.leftOut.map((one) => `synkti: ${isOneOfMany ? `${first.task.id}: ` : ''}${leftOutText(one)}`);
  if (others.length > 0) lines.push(`The files of ${countText(others.length, 'other task')} are incomplete too.`);
  return lines.map(paragraph).join('');
}

/** Names the files that the first such task has written outside its working folder, and their place in a download. */
export function outsideNote(kept: readonly KeptSummary[]): string {
  const { task, outside } = kept.find((one) => one.outside !== undefined) ?? {};
  if (task === undefined || outside === undefined) return '';
  const folders = Object.entries(OUTSIDE_FOLDERS).flatMap(([place, name]) =>
    outside.paths.some((path) => path.startsWith(`${place}/`)) ? `${name}/` : [],
  );
  return paragraph(`${task.id} wrote ${pathsText(outside)}. Its kept files have that in ${folders.join(' and ')}.`);
}

/** Says how to download the kept files of tasks that have just ended. */
export function keptAdvice(kept: readonly KeptSummary[], isOneOfMany: boolean, suggest: Suggest): string {
  const advice = (state: TaskView['state'], text: (size: string) => string): string => {
    const some = kept.filter(({ task, files }) => task.state === state && files > 0);
    const names = new Set(some.map(({ task }) => (isOneOfMany ? task.array : null) ?? runName(task)));
    const commands = [...names].slice(0, 5).map((name) => `  ${keptCommand(name, state)}\n`);
    const size = some[0] === undefined || isOneOfMany ? '' : ` (${keptSize(some[0])})`;
    return names.size === 0 ? '' : `${text(size)}:\n${suggest(commands.join(''))}`;
  };
  const isEmpty = kept.some((one) => isEmptyOutput(one.task.lease?.output) && !isAllOutside(one));
  const afterSuccess = isEmpty
    ? 'The output has no new file. To download the other files'
    : 'To download the kept files';
  return (
    outsideNote(kept) +
    advice('failed', (size) => `To download the files as the failure left them${size}`) +
    advice('canceled', (size) => `To download the files as the cancellation left them${size}`) +
    advice('done', (size) => `${afterSuccess}${size}`) +
    leftOutNote(kept, isOneOfMany)
  );
}

/** Returns the credentials that the nodes of these tasks have found. */
export const exposuresIn = (tasks: readonly TaskView[], kept: readonly KeptSummary[]): ExposedCredentials[] => [
  ...tasks.flatMap((task): ExposedCredentials[] => {
    const { fencingToken = 0, credentials } = task.lease?.output ?? {};
    if (credentials === undefined) return [];
    return [{ task, what: 'output', credentials, prefix: outputPrefix(task, fencingToken) }];
  }),
  ...kept.flatMap(({ task, credentials, prefix }): ExposedCredentials[] =>
    credentials === undefined ? [] : [{ task, what: 'kept files', credentials, prefix }],
  ),
];

/** Each path costs a request. Folders beyond this limit keep their warning, because they may still have credentials. */
const MAX_CHECKED_PATHS = 100;

/** Leaves out the folders from which the user has already deleted all credentials. */
export async function withoutDeleted(
  store: QueueStore,
  exposures: readonly ExposedCredentials[],
): Promise<ExposedCredentials[]> {
  let count = 0;
  const found = await inParallel(exposures, async (exposure) => {
    const { paths } = exposure.credentials;
    count += paths.length;
    if (count > MAX_CHECKED_PATHS) return [exposure];
    for (const path of paths) if ((await etagOf(store, `${exposure.prefix}${path}`)) !== null) return [exposure];
    return [];
  });
  return found.flat();
}

const MAX_DELETED_TASKS = 3;

/** Names files of credentials, and says how to keep them out and how to delete them. Returns an empty text for none. */
export function credentialsNote(exposures: readonly ExposedCredentials[], bucket: string, suggest: Suggest): string {
  const [first] = exposures;
  if (first === undefined) return '';
  const shown = exposures.slice(0, MAX_DELETED_TASKS);
  const found = [
    `synkti: There are credential files in the ${first.what} of ${first.task.id}: ${pathsText(first.credentials)}.`,
    exposures.length === 1 ? [] : `The same goes for ${countText(exposures.length - 1, 'other task')}.`,
  ]
    .flat()
    .join(' ');
  if (bucket === LOCAL_BUCKET) {
    return paragraph(
      `${found} They stay in ~/.synkti/local, which only you can read. In AWS, everyone who may submit tasks could read them.`,
    );
  }
  const sentences = [
    found,
    'Everyone who may submit tasks can read them. To keep them out, pass tokens with --secret instead of logging in,',
    'or use a subfolder without them for --output and --checkpoint.',
    shown.some(needsWholeDeletion)
      ? 'To delete them from the bucket, with all other files:'
      : 'To delete them from the bucket:',
  ];
  const commands = shown.flatMap((one) => deletions(one, bucket, suggest));
  const next = exposures[MAX_DELETED_TASKS]?.task;
  const more = next && `To see the commands for another task, run for example:\n  synkti tasks show ${runName(next)}\n`;
  // The objects of a checkpoint are named after their content, and a checkpoint without one of them is useless.
  const checkpoint = shown.some(({ task }) => task.lease?.checkpoint != null && mayHaveKeptFiles(task))
    ? paragraph('A checkpoint may also contain them, until "tasks clean" deletes it.')
    : '';
  return [paragraph(sentences.flat().join(' ')), ...commands, checkpoint, suggest(more ?? '')].join('');
}

const needsWholeDeletion = ({ isWhole, credentials }: ExposedCredentials): boolean =>
  isWhole === true || credentials.paths.length < credentials.files;

function deletions(exposure: ExposedCredentials, bucket: string, suggest: Suggest): string[] {
  // The task has chosen the paths, so they are inserted last, where nothing can take them for the end of the command.
  const command = (path: string, flags: string): string => {
    const url = shellWord(printable(`s3://${bucket}/${exposure.prefix}${path}`));
    return `  ${suggest(`aws s3 rm URL${flags}`).replace('URL', () => url)}\n`;
  };
  if (needsWholeDeletion(exposure)) return [command('', ' --recursive')];
  return exposure.credentials.paths.map((path) => command(path, ''));
}
