/** Submits batch tasks from a program, like `synkti submit`. */

import { type Advice, completeCommandLines } from '@synkti/client/terminal';
import { printable } from '@synkti/core/text/printable';
import { adviceText } from '@synkti/jobs/run';
import { adviseOnQueue, checkAndSubmit, checkTasks, submissionOf, submitTasks as submit } from '@synkti/jobs/submit';
import { TemporaryClusterError } from './error.ts';
import { type AwsOptions, checkAws } from './options-aws.ts';
import type { TaskOptions } from './types.ts';
import { asLibraryError, withSession } from './with-session.ts';

export interface SubmitOptions extends AwsOptions {
  /** Default: SYNKTI_CLUSTER, or the only cluster of the Region. */
  readonly cluster?: string;
  /** Cancels the submission, and withdraws tasks that no node has started. */
  readonly signal?: AbortSignal;
}

/** Submits all tasks or none, and returns their IDs. It prints the notes of `synkti submit` on stderr. @throws TemporaryClusterError */
export async function submitTasks(tasks: readonly TaskOptions[], options: SubmitOptions = {}): Promise<string[]> {
  checkAws(options);
  try {
    const submission = submissionOf(tasks);
    return await withSession(options, async (session) => {
      const said = new Set<string>();
      const onAdvice = (advice: readonly Advice[]): void => {
        for (const text of advice.map((one) => printable(completeCommandLines(adviceText(one, true), options)))) {
          if (!said.has(text)) process.stderr.write(`synkti: ${text}\n`);
          said.add(text);
        }
      };
      const check = () =>
        checkTasks(session, options, submission, { signal: options.signal, onAdvice }).catch((error) => {
          if (error !== options.signal?.reason) throw error;
          throw new TemporaryClusterError('ABORTED', 'The submission was canceled.');
        });
      const signal = options.signal ?? new AbortController().signal;
      const { accepted, end } = await checkAndSubmit(check, (checked) => submit(checked, { signal }));
      if (end.type === 'put') {
        onAdvice(await adviseOnQueue(accepted, submission));
        return accepted.tasks.map(({ id }) => id);
      }
      const left = [...end.standing, ...end.unsure];
      const rest = left.length === 0 ? '' : ` These tasks may be in the queue: ${left.join(', ')}.`;
      if (end.why === 'stopped') throw new TemporaryClusterError('ABORTED', `The submission was canceled.${rest}`);
      const reason =
        end.why !== 'failed'
          ? `Another user submitted the same IDs at the same time: ${end.duplicates.join(', ')}.`
          : session.explain(end.error).message;
      throw new TemporaryClusterError(end.why === 'failed' ? 'AWS' : 'OPTION', `${reason}${rest}`, end.error);
    });
  } catch (error) {
    throw asLibraryError(error);
  }
}
