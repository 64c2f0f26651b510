/** `synkti tasks list --sort`: orders tasks by a field of their results, a variable of their sweep, or a column. */
import { isFinal, nodeOf, STATES, type TaskView } from '@synkti/aws/tasks/view';
import { several, show } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import type { FieldValue, ResultRow } from '@synkti/jobs/reports';
import type { Labels } from '@synkti/jobs/submit';

interface Details {
  readonly results: ReadonlyMap<string, ResultRow>;
  readonly labels: ReadonlyMap<string, Labels>;
}

type Reader = (task: TaskView) => FieldValue | null | undefined;

/** A result or a variable wins over a column of the same name. */
function readersOf(tasks: readonly TaskView[], { results, labels }: Details): Map<string, Reader> {
  const fieldsOf = ({ key }: TaskView) => results.get(key)?.fields;
  const names = new Set(
    tasks.flatMap((task) => [...(fieldsOf(task)?.keys() ?? []), ...Object.keys(task.values ?? {})]),
  );
  return new Map<string, Reader>([
    ['task', ({ key }) => key],
    ['state', ({ state }) => STATES.indexOf(state)],
    ['progress', ({ state, lease }) => (state === 'done' ? 1 : (lease?.progress ?? lease?.checkpoint?.progress))],
    ['executions', ({ lease }) => lease?.attempts.length ?? 0],
    ['age', ({ submittedMs }) => -submittedMs],
    ['node', nodeOf],
    ['user', ({ key }) => labels.get(key)?.user],
    ['commit', ({ key }) => labels.get(key)?.commit],
    ...[...names].map((name): [string, Reader] => [
      name,
      (task) => asNumber(fieldsOf(task)?.get(name) ?? task.values?.[name]),
    ]),
  ]);
}

/** The values of a sweep are texts, but 1e-4 belongs before 0.01. */
const asNumber = (value: FieldValue | undefined): FieldValue | undefined =>
  typeof value === 'string' && value.trim() !== '' && !Number.isNaN(Number(value)) ? Number(value) : value;

/** Numbers come first, then texts, then tasks without a value. This also holds in descending order. */
const rankOf = (value: ReturnType<Reader>): number =>
  value == null || Number.isNaN(value) ? 2 : typeof value === 'string' ? 1 : 0;

/** @param order a field, after a minus sign for descending order. @throws UserError if no task can have the field */
export function sortTasks(
  tasks: readonly TaskView[],
  order: string,
  details: Details,
  onNote: (text: string) => void,
): readonly TaskView[] {
  const [name, sign] = order.startsWith('-') ? [order.slice(1), -1] : [order, 1];
  const readers = readersOf(tasks, details);
  const read = readers.get(name) ?? readers.get(name.toLowerCase());
  if (read === undefined) {
    const choices = `You can sort by: ${several([...readers.keys()], 40)}.`;
    if (tasks.length === 0) return tasks;
    if (tasks.every(({ state }) => isFinal(state)))
      throw new UserError(`No task has the field ${show(name)}.\n${choices}`);
    onNote(`No task has the field ${show(name)} yet, so the list is not sorted.\n${choices}`);
    return tasks;
  }
  const { compare } = new Intl.Collator('en', { numeric: true });
  return tasks.toSorted((first, second) => {
    const [a, b] = [read(first), read(second)];
    if (a == null || b == null || rankOf(a) !== rankOf(b)) return rankOf(a) - rankOf(b);
    if (typeof a === 'string' || typeof b === 'string') return sign * compare(String(a), String(b));
    return sign * (Number(a > b) - Number(a < b));
  });
}
