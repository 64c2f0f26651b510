/** Examples and exit codes in the help of `synkti tasks` and its subcommands. */
import { wrap } from '@synkti/client/terminal';

const examples = (lines: readonly string[], codes: string): string =>
  `\nExamples:\n${lines.map((line) => `  ${line}`).join('\n')}\n\n${wrap(`Exit codes: ${codes}`, 80).join('\n')}`;

export const EXAMPLES = {
  tasks: examples(
    [
      'synkti tasks --cluster training --state waiting,running',
      'synkti tasks show train-7 --cluster training',
      'synkti tasks follow --cluster training && echo all done',
      'synkti tasks retry train-7 --from-start --cluster training',
    ],
    '0 success; 1 failure; 2 invalid arguments. For the exit codes of a subcommand, see its help.',
  ),
  list: examples(
    [
      'synkti tasks list --cluster training --state failed,canceled',
      `synkti tasks list --cluster training --json | jq -r '.tasks[] | select(.state == "failed") | .id'`,
      'synkti tasks list train-7 train-8 sweep --cluster training --json',
      '# Show your own tasks, with the lowest loss first.',
      'synkti tasks list --mine --sort loss',
      '# Read the history of a cluster that has been deleted.',
      'synkti tasks list --bucket my-old-bucket',
    ],
    '0 success; 1 AWS failed; 2 no such task, or invalid arguments.',
  ),
  show: examples(
    [
      '# See where it ran, how much work it repeated, and what it cost.',
      'synkti tasks show train-7 --cluster training',
      'synkti tasks show train-7 --cluster training --json | jq .costUsd',
    ],
    '0 success; 2 no such task, or invalid arguments.',
  ),
  follow: examples(
    [
      '# Wait for all unfinished tasks.',
      'synkti tasks follow --cluster training && echo all done',
      'synkti tasks follow train-7 train-8 --cluster training --interval 30s',
    ],
    '0 all tasks are done; 1 a task failed, was canceled or deleted, or waits for such a task; 2 no such task, no unfinished task, or invalid arguments; 130 canceled (Ctrl-C).',
  ),
  cancel: examples(
    ['synkti tasks cancel train-7 train-8 --cluster training'],
    '0 all tasks are canceled; 1 a task had already ended; 2 no such task. To run a canceled task again, use synkti tasks retry.',
  ),
  retry: examples(
    [
      '# Resume from the last checkpoint.',
      'synkti tasks retry train-7 --cluster training',
      'synkti tasks retry train-7 --memory 8GiB --cluster training',
      '# To repeat a whole pipeline, name all of its tasks and arrays.',
      'synkti tasks retry prepare sweep report --from-start --cluster training',
    ],
    '0 the tasks are in the queue again; 1 AWS failed; 2 no such task, it has not ended, or no node has recorded its end within two minutes. A task that is done needs --from-start. A retry does not see your edits: submit edited files with another ID.',
  ),
  logs: examples(
    [
      '# Print the log of the last execution.',
      'synkti tasks logs train-7 --cluster training',
      '# Search the logs of all tasks in an array.',
      'synkti tasks logs sweep --cluster training | grep loss',
      '# Keep printing new lines until the task ends.',
      'synkti tasks logs -f train-7 --cluster training',
      '# Print the log of an earlier execution (see tasks show).',
      'synkti tasks logs train-7 --cluster training --execution 3',
      'synkti tasks logs train-7 --cluster training --json | jq -r .text',
    ],
    '0 success, even without a log; 1 with --follow: the task failed or was canceled; 2 no such task or execution; 130 canceled (Ctrl-C). The output of a running task is up to 30 s behind, except with --follow and the permissions of synkti exec or tasks exec.',
  ),
  exec: examples(
    [
      'synkti tasks exec train-7 --cluster training -- nvidia-smi',
      `synkti tasks exec train-7 -- 'ls -l "$SYNKTI_CHECKPOINT_DIR" | tail'`,
    ],
    "the command's own exit code; 124 it timed out; 1 the node refused or stopped it, for example after 16 MiB of output; 2 the task is not running, or you lack the permission to inspect it; 130 canceled (Ctrl-C).",
  ),
  get: examples(
    [
      '# Download the results into the directory train-7.',
      'synkti tasks get train-7 --cluster training',
      '# Download an array into models/0, models/1, and so on.',
      'synkti tasks get sweep models --cluster training',
      'synkti tasks get train-7 latest --checkpoint --force --cluster training',
      '# Download the files that a failed task left behind.',
      'synkti tasks get train-7 --kept --cluster training',
      '# Keep live/runs up to date, for example for TensorBoard.',
      'synkti tasks get train-7 live --live runs --follow --cluster training',
    ],
    '0 success; 1 AWS failed, some tasks of an array have no files, or a followed task failed or was canceled; 2 no such task, it has no files, or existing files differ; 130 canceled (Ctrl-C).',
  ),
  clean: examples(
    [
      '# Show the checkpoints to delete.',
      'synkti tasks clean --cluster training --dry-run',
      'synkti tasks clean --cluster training --older-than 7d',
    ],
    '0 success; 2 invalid arguments. After the deletion, synkti tasks retry needs --from-start for these tasks.',
  ),
} as const;
