/** What the first stages of a plan have decided. The later ones turn it into a task, its files, and advice. */
import type { TaskMetadata } from '@synkti/core/tasks/queue/metadata';
import type { TaskQueue } from '../../tasks/named-tasks.ts';
import type { Submitter } from '../../tasks/submit/submission.ts';
import type { PackagePlan } from '../packages.ts';
import type { Program } from '../program.ts';
import type { Repository } from '../repository.ts';
import type { LayerPlan } from '../results-from.ts';
import type { Table } from '../tables.ts';
import type { Inputs } from './inputs.ts';

export type FileContents = Readonly<Record<string, string | Buffer>>;

export interface RunRequest extends Submitter {
  /** The program runs in this folder. It is also the one that is sent, unless the fields have a `project`. */
  readonly folder: string;
  /** The user's words. program.ts decides how the first one starts. */
  readonly command: readonly string[];
  /**
   * The other keys of a task, and `RunOptions`. Null turns a default of `run` off, as in `output: null`. A `checkpoint`
   * without a folder, such as `{}`, gets the private one.
   */
  readonly fields?: Table;
  /** Requirements of pip, in place of the project's files. */
  readonly requirements?: readonly string[] | undefined;
  /** The Python of the calling program. */
  readonly interpreter?: string | undefined;
  /** More files for PYTHONPATH, by their relative paths. The setup does not depend on them. */
  readonly files?: FileContents;
  /** Entries that end the task's `data`, after those of `resultsFrom`. */
  readonly lastData?: readonly string[];
  /** The file that each execution gets as its input. Its path is empty if it is unknown. */
  readonly stdin?: { readonly path: string; readonly bytes: Buffer } | undefined;
  readonly stdout?: NonNullable<TaskMetadata['runStreams']>['stdout'];
  /** Opens the queue. It is called only for `resultsFrom`. */
  readonly queue?: () => Promise<TaskQueue>;
}

export interface Draft {
  readonly request: RunRequest;
  readonly inputs: Inputs;
  readonly program: Program;
  readonly packages: PackagePlan;
  /** The repository of `--git`. */
  readonly repository: Repository | undefined;
  /** The results of the tasks that `--results-from` names. */
  readonly results: LayerPlan;
  /** The folders that the node creates, although no file of theirs is sent. */
  readonly createdFolders: readonly string[];
  /** The names of the variables that the cluster itself sets. */
  readonly provided: readonly string[];
}
