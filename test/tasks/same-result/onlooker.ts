/** A user who keeps running commands in a task, and follows all its files. */

import { looker } from '@synkti/agent/test/tasks/inspection/lab';
import type { Bucket } from '@synkti/agent/test/tasks/world';
import { pause } from '@synkti/aws/pause';
import { UserError } from '@synkti/core/text/user-error';

/**
 * A signal of the task would leave a file in the output, and so would a command that went on in an image. The process
 * without a parent would prevent images.
 */
const COMMAND = `trap ': > out/signaled' USR1 TERM; (setsid sleep 600 &); echo $SYNKTI_FENCING_TOKEN; ls -R | wc -l
  while sleep 1; do [ "$(cat "\${SYNKTI_FENCING_TOKEN_FILE:-/dev/null}")" -gt $SYNKTI_FENCING_TOKEN ] && : > out/moved; done`;

export function lookAt(bucket: Bucket, id: string, folder: string) {
  const stopper = new AbortController();
  const { signal } = stopper;
  const user = looker(bucket, id, folder, signal);
  const outputs: { stdout: string }[] = [];
  const copied = new Set<number | undefined>();
  async function runCommands(): Promise<void> {
    for (; !signal.aborted; await pause(300, signal)) {
      const { output, ended } = user.start(COMMAND);
      outputs.push(output);
      // Between its executions, the task does not run.
      await ended.catch((error) => (error instanceof UserError ? null : Promise.reject(error)));
    }
  }
  const following = user.get('.', {
    follows: true,
    onProgress: ({ task, found }) => found && copied.add(task.lease?.fencingToken),
  });
  const ended = Promise.all([runCommands(), following]);
  return {
    /** Returns the answer that this execution has yet to give, or null once both commands have had one. */
    awaited(token: number): string | null {
      if (!copied.has(token)) return `a whole copy (${user.notes.join(' ')})`;
      return outputs.some(({ stdout }) => stdout.startsWith(`${token}\n`)) ? null : 'the output of a command';
    },
    async close(): Promise<void> {
      stopper.abort();
      await ended;
    },
  };
}
