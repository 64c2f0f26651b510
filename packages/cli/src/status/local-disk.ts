/** The end of `synkti status --local`: the cluster's use of the disk, and how to free it. */

import type { LocalDisk } from '@synkti/client/local';
import { showBytes } from '@synkti/core/text/format';
import { shellWord } from '@synkti/core/text/split-command';

const shown = (bytes: number | null): string => (bytes === null ? 'an unknown amount' : showBytes(bytes));

export const diskText = ({ folder, storedBytes, nodeBytes }: LocalDisk): string => `
Disk: ${shown(storedBytes)} of results, logs, checkpoints, and uploads
      ${shown(nodeBytes)} of installed packages, cached data, and running tasks
To delete the checkpoints and the kept files of tasks that have ended:
  synkti tasks clean --local --older-than 0s
To end the cluster, and delete its packages and cached data:
  synkti down --local
To delete everything after that, including results and secrets:
  rm -r ${shellWord(folder)}
`;
