/**
 * The files of an output that come from the submitted folder, and that the task did not write. Users must learn of them,
 * or they could take an old model for the result.
 */
import { countText } from '../../../text/format.ts';
import { type PathList, pathsText } from './path-list.ts';

export {
  joinPaths as joinUnchanged,
  listPaths as listUnchanged,
  type PathList as UnchangedFiles,
} from './path-list.ts';

export const unchangedText = (unchanged: PathList): string =>
  `The task did not write ${countText(unchanged.files, 'file')} of the output, which ${unchanged.files === 1 ? 'comes' : 'come'} from its workdir or its setup: ${pathsText(unchanged)}.`;
