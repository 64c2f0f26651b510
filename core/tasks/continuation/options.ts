/** Compares the options of a new submission with those of the task that it continues. */
import { secretsOfTask } from '../cluster-secrets.ts';
import { sharedEnvironment } from '../queue/arrays/arrays.ts';
import { withoutContinuation } from '../queue/continuation/continuation.ts';
import { checkpointPathOf } from '../queue/files/task-folders.ts';
import { span, words } from '../queue/input/options/texts.ts';
import { TASK_OPTIONS } from '../queue/input/task-options.ts';
import type { TaskSpec } from '../queue/task.ts';
import { changeOf, type Difference } from './differences.ts';

type Compare = (name: string, old: TaskSpec, task: TaskSpec) => Difference[];

/** Two values are equal if their texts are, so no text may be rounded. */
const value =
  (of: (spec: TaskSpec) => string | number | null | undefined): Compare =>
  (name, old, task) => {
    const [before, after] = [of(old)?.toString() ?? null, of(task)?.toString() ?? null];
    return before === after ? [] : [{ kind: 'option', name, change: changeOf(before, after), before, after }];
  };

/** The value of a variable can be a secret, so a difference has only its name. */
const variables =
  (kind: 'variable' | 'secret', of: (spec: TaskSpec) => Readonly<Record<string, string>>): Compare =>
  (_, old, task) => {
    const [before, after] = [new Map(Object.entries(of(old))), new Map(Object.entries(of(task)))];
    return [...new Set([...before.keys(), ...after.keys()])]
      .filter((name) => before.get(name) !== after.get(name))
      .map((name) => ({ kind, name, change: changeOf(before.get(name), after.get(name)) }));
  };

const folderOptions = ({ checkpoint, suspend }: TaskSpec): TaskSpec['checkpoint'] =>
  suspend === true ? null : checkpoint;

const CHECKPOINT_PARTS: Readonly<Record<string, Compare>> = {
  interval: value(({ checkpoint }) => span(checkpoint?.intervalMs)),
  notify: value(({ checkpoint }) => (checkpoint?.notify.by === 'http' ? checkpoint.notify.url : checkpoint?.notify.by)),
  resumeFrom: value(({ checkpoint }) => checkpoint?.resume?.pattern),
  resumeArgs: value(({ checkpoint }) => words(checkpoint?.resume?.args)),
  pause: value(({ checkpoint }) => (checkpoint?.pause === true ? 'true' : null)),
};

const checkpoint: Compare = (name, old, task) => [
  ...value((spec) => folderOptions(spec) && checkpointPathOf(spec))(name, old, task),
  ...Object.entries(folderOptions(old) && folderOptions(task) ? CHECKPOINT_PARTS : {}).flatMap(([part, compare]) =>
    compare(`${name}.${part}`, old, task),
  ),
];

/** A spec does not tell whether the user wrote a date or a duration, so either may be what has stayed the same. */
const deadline: Compare = (name, old, task) => {
  const [before, after] = [old, task].map((spec) => spec.deadline && spec.deadline.atMs - spec.submittedMs);
  const date = value(
    (spec) => spec.deadline && `${new Date(spec.deadline.atMs).toISOString()} (${spec.deadline.policy})`,
  );
  // The spec of a carried member is a millisecond older than its submission.
  const isSameSpan = before != null && after != null && Math.abs(before - after) <= 1;
  return isSameSpan && old.deadline?.policy === task.deadline?.policy ? [] : date(name, old, task);
};

/** The comparisons that are more than that of two texts. */
const CUSTOM: Readonly<Record<string, Compare>> = {
  deadline,
  checkpoint,
  env: variables('variable', ({ environment }) => environment),
  secrets: variables('secret', secretsOfTask),
};

/** @param isArray a member of the new array gets its index and its values again, but a single task does not */
export function compareOptions(old: TaskSpec, task: TaskSpec, isArray: boolean): Difference[] {
  const before = { ...withoutContinuation(old), ...(isArray && { environment: sharedEnvironment(old) }) };
  return TASK_OPTIONS.flatMap(
    ([
      name,
      {
        compared: { by },
      },
    ]) => {
      const compare = typeof by === 'function' ? value(by) : CUSTOM[name];
      return compare?.(name, before, task) ?? [];
    },
  );
}
