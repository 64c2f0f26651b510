/**
 * The data of the page's table of tasks, and of the view of one task. A cluster can have far more tasks than a browser
 * should hold, so the page asks for the rows that it shows. No card contains a task's environment or its secrets.
 */

export const TASK_STATES = ['running', 'waiting', 'failed', 'canceled', 'done'] as const;
export type TaskState = (typeof TASK_STATES)[number];
export type StateCounts = Readonly<Record<TaskState, number>>;

/** The rows that a list shows at first. A request for more adds a multiple of this number. */
export const ROWS_PER_STEP = 25;
export const MAX_ROWS = 500;
export const MAX_UNFOLDED = 20;
export const MAX_SEARCH = 200;

/** The columns of every table. Those for the fields of results follow `values`. */
export const COLUMNS = ['name', 'state', 'progress', 'values', 'duration', 'interruptions', 'cost', 'reason'] as const;
export type Column = (typeof COLUMNS)[number];
export const MAX_RESULT_COLUMNS = 12;

export interface Sort {
  readonly column: Column | 'result';
  /** The field of the results. It is empty for other columns. */
  readonly field: string;
  readonly isDescending: boolean;
}

export interface TableQuery {
  /** It applies to the tasks and arrays, and within each array. Null: the order of `synkti tasks`. */
  readonly sort: Sort | null;
  /** Null: all states. */
  readonly state: TaskState | null;
  /** Each word must occur in the ID or the values of a task. */
  readonly search: string;
  /** The number of tasks and arrays to show. */
  readonly rows: number;
  /** The arrays that the user has unfolded or folded, each with the number of its tasks to show. */
  readonly unfolded: readonly { readonly id: string; readonly rows: number }[];
}

/** Returns how many tasks of an array the table shows. A filter unfolds the arrays, because it asks for tasks. */
export const memberLimit = ({ unfolded, state, search }: TableQuery, array: string): number =>
  unfolded.find(({ id }) => id === array)?.rows ?? (state === null && search.trim() === '' ? 0 : ROWS_PER_STEP);

export interface TaskRow {
  /** A member is a task in an unfolded array. */
  readonly kind: 'task' | 'member' | 'array';
  readonly name: string;
  /** The run of a task, or the size of an array. */
  readonly aside: string;
  readonly state: TaskState;
  /** The parts of the progress bar, each with its share from 0 to 1. */
  readonly bar: readonly (readonly [state: TaskState, share: number])[];
  readonly progress: string;
  readonly values: string;
  /** The texts of the table's `fields`, in their order. */
  readonly results: readonly string[];
  /** The time of all executions. */
  readonly duration: string;
  readonly interruptions: number;
  readonly cost: string;
  /** Why the task waits or has failed. */
  readonly reason: string;
}

/** Stands for the rows that do not fit. */
export interface MoreRow {
  readonly kind: 'more';
  /** The array to which they belong. It is empty at the end of the table. */
  readonly name: string;
  readonly hidden: number;
}

export interface TaskTable {
  /** The counts ignore the query. */
  readonly counts: StateCounts;
  /** The fields of results that have a column. */
  readonly fields: readonly string[];
  readonly rows: readonly (TaskRow | MoreRow)[];
  /** A sentence if rows are missing. */
  readonly note: string;
}

export interface DetailsQuery {
  readonly id: string;
  /** The execution whose log is wanted. Null: the last one. */
  readonly execution: number | null;
}

/** An execution in the timeline. Its times count from the start of the first execution. */
export interface ExecutionCard {
  readonly number: number;
  readonly pool: string;
  /** The instance ID and the time of day. */
  readonly hint: string;
  readonly startMs: number;
  readonly endMs: number;
  /** The time before the program's start. It is known only for an execution that has kept nothing, and otherwise 0. */
  readonly preparingMs: number;
  /** The work before the end that no checkpoint has saved. */
  readonly lostMs: number;
  readonly checkpointsMs: readonly number[];
  readonly end: 'running' | 'interrupted' | 'lost' | 'failed' | 'canceled' | 'done' | 'unknown';
  readonly endText: string;
  /** Its checkpoints, and the work that it has lost. */
  readonly savedText: string;
}

export interface TimelineCard {
  /** The result so far, in one or two sentences. */
  readonly summary: string;
  readonly lengthMs: number;
  readonly ticks: readonly { readonly atMs: number; readonly text: string }[];
  readonly executions: readonly ExecutionCard[];
  /** Sentences about problems, and about what the records lack. */
  readonly notes: readonly string[];
}

export interface LogCard {
  readonly execution: number;
  readonly text: string;
  /** Why the text is empty or incomplete. */
  readonly note: string;
  /** What the node says about the execution. */
  readonly notes: readonly string[];
}

interface CommandCard {
  readonly name: string;
  readonly text: string;
}

/** One reported field. A value that is not finite is a text, such as `NaN`. */
export interface ChartCard {
  readonly id: string;
  readonly name: string;
  readonly axis: 'step' | 'seconds';
  readonly lines: readonly {
    readonly task: string;
    readonly x: readonly number[];
    readonly y: readonly (number | string)[];
    /** Where the task has resumed after an interruption. */
    readonly resumes: readonly number[];
  }[];
}

/** A task in the view of its array. */
export interface RunCard {
  readonly id: string;
  readonly state: TaskState;
  /** Its values in the sweep, and its latest numbers. */
  readonly text: string;
  readonly commands: readonly CommandCard[];
}

export interface CurvesCard {
  readonly charts: readonly ChartCard[];
  /** It is empty in the view of one task. */
  readonly runs: readonly RunCard[];
  readonly note: string;
}

/** The view of a task or an array. */
export interface TaskDetails {
  readonly row: TaskRow;
  readonly facts: readonly (readonly [name: string, value: string])[];
  /** Both are null for an array, and if the task has not run yet. */
  readonly timeline: TimelineCard | null;
  readonly log: LogCard | null;
  readonly curves: CurvesCard;
  readonly commands: readonly CommandCard[];
}
