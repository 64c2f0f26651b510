import { account } from './account.ts';
import { task } from './task.ts';
import { timeline } from './timeline.ts';

/** The drawings of the manual, by their names in docs/images. */
export const pictures = (): Readonly<Record<string, string>> => ({
  'account.svg': account(),
  'interruption.svg': timeline(),
  'task.svg': task(),
});
