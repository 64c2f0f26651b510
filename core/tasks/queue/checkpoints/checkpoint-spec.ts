/** The part of a task's stored spec that says what its checkpoints save, and when. */
import { type Field, optional, orNull, type ReadBy, type Readers } from '../../../spec/field.ts';
import { MINUTE_MS } from '../../../units.ts';
import { argument, BOUNDS, HOOK_URL, innerPath } from '../fields.ts';

/** `skips` names the runtimes that do not get the signal: see core/stop/known-programs.ts. */
type Notify =
  | { readonly by: 'signal'; readonly skips?: readonly string[] }
  | { readonly by: 'http'; readonly url: string }
  | { readonly by: 'none' };

export const CHECKPOINT = {
  /**
   * The folder that checkpoints save, relative to the task's working folder and inside it. SYNKTI_CHECKPOINT_DIR
   * contains its path. When an execution starts, the folder has the contents of the last checkpoint.
   */
  folder: innerPath,
  /**
   * The maximum time between two checkpoints. If it is null, the folder is saved only when the task replaces its
   * checkpoint marker, and after an interruption notice.
   */
  intervalMs: orNull((field) => field.integer(1_000, BOUNDS.durationMs)),
  /**
   * How the task receives an interruption notice before SIGTERM. `http` sends a POST request to the URL. With `none`,
   * the task receives only SIGTERM.
   */
  notify: (field): Notify => {
    const by = field.at('by').oneOf('signal', 'http', 'none');
    const url = by === 'http' ? { url: field.at('url').text(HOOK_URL, 'a URL on localhost') } : {};
    const names = field.at('skips');
    const skips = names.absent ? {} : { skips: names.list(0, 20).map((name) => name.word()) };
    return { ...field.rest(), by, ...url, ...skips } as Notify;
  },
  /** If true, the agent may stop the task's processes while it takes a snapshot. */
  pause: optional((field) => field.boolean(false)),
  /**
   * If true, a state that the program has confirmed is of the whole working folder, and only any other is of `folder`. The
   * details of a checkpoint tell which it is, by their `overlay`. This requires the feature `exactSaves`.
   */
  isAutomatic: optional((field) => field.boolean(false)),
  /**
   * What the program saves, as a pattern from the working folder, and the arguments that make it resume: see ../../resume.ts.
   * This requires the feature `exactSaves`.
   */
  resume: optional((field) =>
    field.kept({ pattern: innerPath, args: (list: Field) => list.list(1, BOUNDS.arguments).map(argument) }),
  ),
  /** If true, the agent provides the folder and the marker, but reads neither. Only the plain run of a rehearsal sets it. */
  isUnsaved: optional((field) => field.boolean(false)),
  /** If true, the first save whose open files are not whole fails the task. Only a rehearsal sets it. */
  isRehearsed: optional((field) => field.boolean(false)),
} satisfies Readers;

export interface CheckpointSpec extends ReadBy<typeof CHECKPOINT> {}

/** Returns how long a task may go without a checkpoint. Ten minutes stand in for the interval of one that has none. */
export const intervalOf = ({ checkpoint }: { readonly checkpoint: CheckpointSpec | null }): number =>
  checkpoint?.intervalMs ?? 10 * MINUTE_MS;
