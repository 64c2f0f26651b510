/** Reads a cluster once or repeatedly, and prints its status. */

import { pause } from '@synkti/aws/pause';
import { openCluster } from '@synkti/client';
import { type LocalDisk, measureDisk } from '@synkti/client/local';
import { withFailedRequests } from '@synkti/client/view';
import { showBytes } from '@synkti/core/text/format';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import { withMissingImages, withWaitingTasks } from '@synkti/jobs/reports';
import { liveScreen } from '../live-screen.ts';
import { type CommandSession, withSession } from '../session.ts';
import { stoppable } from '../signals.ts';
import { terminalWidth } from '../table.ts';
import { writeOut } from '../terminal.ts';
import type { StatusFlags } from './flags.ts';
import { statusJson } from './json.ts';
import { statusText } from './text.ts';

export const showStatus = async (flags: StatusFlags): Promise<void> =>
  writeOut(await withSession(flags, (session) => readStatus(session, flags)));

async function readStatus(session: CommandSession, flags: StatusFlags): Promise<string> {
  // The status shows no incidents.
  const cluster = await openCluster(flags, session);
  const read = await cluster.readView({ reports: [] });
  const view = await withWaitingTasks(
    session,
    await withFailedRequests(session, await withMissingImages(session, read)),
  );
  const { json, endpoint, colors, suggest } = session;
  const disk = session.local && (await measureDisk(session.local));
  if (json)
    return `${JSON.stringify({ ...statusJson(view, suggest), disk }, null, flags.watch === true ? undefined : 2)}\n`;
  const text = statusText(view, { width: terminalWidth(), colors, all: flags.all === true, endpoint, suggest });
  return disk === undefined ? text : text + diskText(disk);
}

/** Prints the state repeatedly. After a failed read, it prints the error and continues. */
export const watchStatus = (flags: StatusFlags, intervalMs: number): Promise<void> =>
  stoppable((signal) =>
    withSession(flags, async (session) => {
      const live = process.stdout.isTTY && !session.json ? liveScreen(process.stdout) : null;
      try {
        for (let isFirst = true; !signal.aborted; isFirst = false) {
          const text = await readStatus(session, flags).catch((error: unknown) => {
            const failure = session.explain(error);
            // If the first read fails, stop. Later errors may be temporary.
            if (isFirst || failure instanceof UserError) throw failure;
            return session.colors.yellow(`${failure.message} Next update in ${intervalMs / 1_000} s.\n`);
          });
          if (live === null) writeOut(session.json ? text : `${text}\n`);
          else live.draw(text);
          await pause(intervalMs, signal);
        }
        process.exitCode = 130;
      } finally {
        live?.end();
      }
    }),
  );

const bytesText = (bytes: number | null): string => (bytes === null ? 'an unknown amount' : showBytes(bytes));

/** The end of `synkti status --local`: the cluster's use of the disk, and how to free it. */
const diskText = ({ folder, storedBytes, nodeBytes }: LocalDisk): string => `
Disk: ${bytesText(storedBytes)} of results, logs, checkpoints, and uploads
      ${bytesText(nodeBytes)} of installed packages, cached data, and running tasks
To delete the checkpoints and the kept files of tasks that have ended:
  synkti tasks clean --local --older-than 0s
To end the cluster, and delete its packages and cached data:
  synkti down --local
To delete everything after that, including results and secrets:
  rm -r ${shellWord(folder)}
`;
