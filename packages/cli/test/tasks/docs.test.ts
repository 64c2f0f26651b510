/** Compares the reference pages for tasks with the code: fields, defaults, variables, keys, and permissions. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DEFAULT_TASKS } from '@synkti/core/spec/workloads';
import { ARRAY_INDEX_VARIABLE } from '@synkti/core/tasks/queue/arrays/arrays';
import { TASK_DEFAULTS } from '@synkti/core/tasks/queue/input/task-input';
import * as keys from '@synkti/core/tasks/queue/keys';
import { parseSubmissions, taskFrom } from '@synkti/core/tasks/queue/submission';
import { wallMs } from '@synkti/core/time';
import { expect, it } from 'vitest';

const ROOT = join(import.meta.dirname, '../../../..');
const PAGES = ['task-reference', 'design/tasks'];
const text = PAGES.map((page) => readFileSync(join(ROOT, `docs/${page}.md`), 'utf8')).join('\n');

/** Returns the rows of the table whose header starts with this text. */
function table(head: string): string[][] {
  const lines = text.split('\n');
  const start = lines.findIndex((line) => line.startsWith(`| ${head} `));
  if (start < 0) throw new Error(`There is no table with the column ${head}.`);
  const end = lines.findIndex((line, i) => i > start && !line.startsWith('|'));
  return lines.slice(start + 2, end).map((line) =>
    line
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim()),
  );
}

const names = (cell: string): string[] => [...cell.matchAll(/`([^`]+)`/g)].map(([, name]) => name ?? '');
let ids = 0;
const context = {
  wallMs: wallMs(0),
  newId: () => `x${++ids}`,
  variable: () => 'value',
  pack: () => ({ ok: true, value: { sha256: 'a'.repeat(64), bytes: 1 } }) as const,
};

it('has every field of a submission, and its default', () => {
  const rows = table('Field');
  const known = taskFrom({ thisIsNoFieldAtAll: 1 }, 'x', context);
  const list = known.ok ? '' : (/valid keys are (.*)\.$/.exec(known.error)?.[1] ?? '');
  expect(rows.flatMap(([field = '']) => names(field)).sort()).toEqual(list.split(', ').sort());
  const defaults = Object.fromEntries(rows.map(([field = '', , standard]) => [names(field)[0], standard]));
  expect(defaults).toMatchObject({
    memory: `${TASK_DEFAULTS.memoryMiB} MiB`,
    retries: String(TASK_DEFAULTS.retries),
    priority: String(TASK_DEFAULTS.priority),
    stopTimeout: `${TASK_DEFAULTS.stopTimeoutMs / 1_000} s`,
  });
  const flowing = `${text}${readFileSync(join(ROOT, 'docs/checkpoints.md'), 'utf8')}`.replace(/\s+/g, ' ');
  expect(flowing).toContain(`two checkpoints (${TASK_DEFAULTS.checkpointIntervalMs / 60_000} minutes by default)`);
  expect(flowing).toContain(`The policy is \`${TASK_DEFAULTS.deadlinePolicy}\` (default)`);
  expect(DEFAULT_TASKS.leaseMs).toBe(60_000);
});

it('has examples that can be submitted', () => {
  const block = /```json\n([\s\S]*?)```/.exec(text)?.[1] ?? '';
  const parsed = parseSubmissions(block, 'docs', context);
  expect(parsed).toMatchObject({ ok: true });
  expect(parsed.ok && parsed.value).toHaveLength(3);
});

it('has the variables that the agent sets', () => {
  const files = ['agent/tasks/execution/execution-program.ts', 'agent/tasks/execution/suspendable.ts'];
  const source = files.map((file) => readFileSync(join(ROOT, file), 'utf8')).join('\n');
  const set = [...source.matchAll(/\b(SYNKTI_[A-Z_]+):(?! undefined)/g)].map(([, name]) => name ?? '');
  expect(
    table('Variable')
      .flatMap(([name = '']) => names(name))
      .sort(),
  ).toEqual([...set, ARRAY_INDEX_VARIABLE].sort());
});

it('has every folder of the queue', () => {
  const places = [
    keys.OPEN,
    keys.LEASES,
    keys.BLOCKED,
    keys.WORKDIRS,
    keys.CHECKPOINTS,
    keys.OUTPUTS,
    keys.UNSAVED,
    keys.ENDED,
    keys.FAILED,
    keys.LOGS,
    keys.INDEX,
  ];
  expect(table('Prefix in `tasks/`').flatMap(([name = '']) => names(name))).toEqual(
    places.map((place) => place.slice(keys.TASKS.length)),
  );
});
