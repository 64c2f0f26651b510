import { account } from './account.js';
import { task } from './task.js';
import { timeline } from './timeline.js';

/** The drawings of the manual, by their names in docs/images. */
export const pictures = (): Readonly<Record<string, string>> => ({
  'account.svg': account(),
  'interruption.svg': timeline(),
  'task.svg': task(),
});
