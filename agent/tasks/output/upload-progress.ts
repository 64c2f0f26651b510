/** Tells a user who follows a task how far the upload of its files has come, because the task still counts as running. */
import { stepKey } from '@synkti/core/tasks/queue/keys';
import type { Run } from '@synkti/core/tasks/queue/task';
import { countText, showBytes } from '@synkti/core/text/format';
import { SECOND_MS } from '@synkti/core/units';
import type { Uploader } from '../bucket/upload.ts';

export const PROGRESS_MS = 5 * SECOND_MS;

export interface ProgressOptions {
  readonly spec: Run;
  readonly fencingToken: number;
  readonly uploader: Pick<Uploader, 'putJson'>;
}

/** It never fails, because no result depends on it. @param text follows the task's ID in a sentence */
export const reportProgress = ({ uploader, spec, fencingToken }: ProgressOptions, text: string): Promise<void> =>
  uploader.putJson(stepKey(spec, fencingToken), JSON.stringify(text), AbortSignal.timeout(PROGRESS_MS)).catch(() => {});

interface UploadState {
  readonly name: string;
  readonly sent: { readonly files: number };
  readonly known: { readonly files: number; readonly bytes: number };
}

/** An upload that ends within one interval costs no further request. */
export async function withProgress<T>(
  options: ProgressOptions | undefined,
  { name, sent, known }: UploadState,
  upload: () => Promise<T>,
): Promise<T> {
  const all = `${countText(known.files, 'file')} (${showBytes(known.bytes)} in all)`;
  const timer = setInterval(() => {
    if (options !== undefined) void reportProgress(options, `saves its ${name}: ${sent.files} of ${all}`);
  }, PROGRESS_MS);
  return upload().finally(() => clearInterval(timer));
}
