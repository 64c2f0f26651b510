// scripts/task-options.ts generates this file.

/**
 * A batch task, with the same fields as a line of a task file: see docs/task-reference.md. Set either `command` or
 * `image`.
 */
export interface TaskOptions {
  readonly id?: string;
  /**
   * The ID of a failed or canceled task, from whose last checkpoint this one starts, with its own files. For an
   * array, the tasks that are done are carried over with their outputs.
   */
  readonly continue?: string;
  /** With `continue`, the tasks that are not done start from the beginning. */
  readonly fromStart?: boolean;
  /** Program and arguments, without a shell. */
  readonly command?: readonly string[];
  readonly image?: string;
  readonly args?: readonly string[];
  /** Number of vCPUs that the task reserves. It gets this number in SYNKTI_CPUS and OMP_NUM_THREADS. */
  readonly cpus?: number;
  readonly gpus?: number;
  /** The task runs only on a node with one of these GPU models, such as `['A10G', 'L4']`. `gpus` then defaults to 1. */
  readonly gpuModels?: readonly string[];
  /** Such as `4GiB`. */
  readonly memory?: string | number;
  readonly gpuMemory?: string | number;
  /** Disk that the task reserves, such as `500GiB`. The cluster needs `capacity.maxTaskDisk`. */
  readonly disk?: string;
  /** Run only on On-Demand nodes, which cost more than Spot but are not reclaimed. */
  readonly onDemand?: boolean;
  /** Switch to On-Demand nodes once the task has lost this many nodes, from 0 to 100. Planned moves do not count. */
  readonly onDemandAfter?: number;
  /** Such as `2h`. */
  readonly expected?: string;
  /** Longest computing time over all executions, such as `10h`. Then the task fails. */
  readonly timeLimit?: string;
  /** With `kept-work`, the time limit does not count work that an interruption or a failure has lost. */
  readonly timeLimitFor?: 'all-work' | 'kept-work';
  /** Time from the start of the state, such as `12h`. */
  readonly deadline?: string | { readonly at: string; readonly policy?: 'uniform-progress' | 'adaptive' };
  /**
   * With `pause`, the task is stopped briefly for each checkpoint. That saves files that never rest, but harms some
   * programs.
   */
  readonly checkpoint?:
    | string
    | {
        readonly folder: string;
        readonly interval?: string;
        readonly notify?: string;
        readonly pause?: boolean;
        readonly resumeFrom?: string;
        readonly resumeArgs?: string;
      };
  /** Experimental: continue the command on another node from its memory. The cluster needs the option `suspend`. */
  readonly suspend?: boolean;
  /** Time between two saves of its memory, such as `1h`, or `none`. The default is 30 minutes. */
  readonly suspendInterval?: string;
  /** Folder with the results, relative to the working folder. It is uploaded before the task is done. */
  readonly output?: string;
  readonly retries?: number;
  readonly priority?: number;
  /** The IDs of tasks or whole arrays that must be done before this task starts. */
  readonly after?: string | readonly string[];
  /**
   * Local folders or files to upload, S3 prefixes, or `task:ID` for the output of a task or an array, for which this
   * task then waits.
   */
  readonly data?: string | readonly string[];
  /** Folder that the task gets as its working folder. */
  readonly workdir?: string;
  /** Shell command that each node runs once in the folder. */
  readonly setup?: string;
  /** The only files and folders of `workdir` that the setup sees. A change of other files then does not repeat it. */
  readonly setupFiles?: readonly string[];
  /** With null, a variable has the same value as in this process. */
  readonly env?: Readonly<Record<string, string | null>>;
  /**
   * ARNs of secrets in Secrets Manager by environment variable. With null, the secret is that of `synkti secrets
   * set`.
   */
  readonly secrets?: Readonly<Record<string, string | null>>;
  /** Submits an array of this many equal tasks. Each gets its index in SYNKTI_ARRAY_INDEX. */
  readonly count?: number;
  /** Indexes instead of `count`, such as `100-199` or `1,3,5`. With `0-99%5`, at most five tasks run at once. */
  readonly array?: string;
  /**
   * Submits an array with one task for each combination of these variables, such as `{ LR: [0.1, 0.01], SEED: [1, 2]
   * }`. `array` then selects some of the combinations, or limits them with `%5`.
   */
  readonly each?: Readonly<Record<string, readonly (string | number)[]>>;
  /**
   * Time between SIGTERM and SIGKILL. With the default of 30 s, a task with checkpoints on a draining node gets as
   * long as its upload allows.
   */
  readonly stopTimeout?: string;
}
