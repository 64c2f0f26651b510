/** Shows how `synkti submit` reads and uploads local data. */

import { wrap } from '@synkti/client/terminal';
import { sumOf } from '@synkti/core/sum';
import { countText, showBytes } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import type { HashedData, ListedData, Submission } from '@synkti/jobs/submit';
import { writeError } from '../terminal.ts';
import { type Progress, startProgress } from './progress.ts';

export function dataProgress(submission: Submission) {
  let shown: { readonly label: string; readonly bar: Progress } | null = null;
  const clear = (): void => {
    shown?.bar.clear();
    shown = null;
  };
  const show = (label: string, bytes: number, total: number): void => {
    if (shown?.label !== label) clear();
    shown ??= { label, bar: startProgress(printable(label)) };
    shown.bar.update(bytes, total);
  };
  return {
    clear,
    onRead: (data: ListedData, bytes: number): void => show(`Reading ${data.folder}`, bytes, data.bytes),
    onDataSent: (data: HashedData, bytes: number, total: number): void =>
      show(`Uploading ${data.folder}`, bytes, total),
    onDataUploaded(data: HashedData, bytes: number): void {
      clear();
      const lines = [uploadedText(data, bytes), ...placeText(data, submission)];
      writeError(`${lines.flatMap((line) => wrap(printable(line), 80)).join('\n')}\n`);
    },
  };
}

function uploadedText({ folder, files, bytes: all, pieces }: HashedData, sent: number): string {
  const what = `${folder}: ${countText(files.length, 'file')}, ${showBytes(all)}`;
  if (sent === sumOf(pieces, ({ bytes }) => bytes)) return `Uploaded ${what}.`;
  return sent === 0 ? `Already uploaded ${what}.` : `Uploaded ${what}, of which ${showBytes(sent)} had changed.`;
}

/** Says where the first task that has the data finds it. */
function placeText({ provisionalUrl, isFile, name }: HashedData, { tasks }: Submission): string[] {
  const task = tasks.find(({ data }) => data.includes(provisionalUrl));
  if (task === undefined) return [];
  const target = `${task.data.indexOf(provisionalUrl)}${isFile ? `/${name}` : ''}`;
  const link = task.workdir?.dataLinks?.find((one) => one.target === target);
  const who = tasks.length === 1 ? 'The task' : `The task ${task.id}`;
  return [
    `${who} finds it${link === undefined ? ', read-only,' : ` at ./${link.path}, and a read-only copy`} at $SYNKTI_DATA_DIR/${target}`,
  ];
}
