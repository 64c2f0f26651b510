/** The options that only `synkti run` and the Python API have. The plan turns them into fields of an ordinary task. */
import { Field, optional, parsed, type ReadBy, type Readers } from '@synkti/core/spec/field';
import { taskId } from '@synkti/core/tasks/queue/fields';
import type { OptionFacts } from '@synkti/core/tasks/queue/input/task-options';
import { UserError } from '@synkti/core/text/user-error';

const MAX_VALUES = 200;

const listOf =
  (read: (field: Field) => string) =>
  (field: Field): readonly string[] => {
    if (field.absent) return [];
    return [...new Set((Array.isArray(field.json) ? field.list(0, MAX_VALUES) : [field]).map(read))];
  };

const names = listOf((field) => field.text(/^\w[\w.-]*$/, 'one name, such as "train"'));

const READERS = {
  project: optional((field) => field.text(/./s, 'a folder such as ".."')),
  // A shell completes the folder of the results, whose name is the ID.
  resultsFrom: listOf((field) =>
    taskId(
      typeof field.json === 'string'
        ? new Field(field.name, field.json.replace(/^(?:.*\/)?synkti-results\/([^/]+)\/?$/, '$1'))
        : field,
    ),
  ),
  without: listOf((field) => field.text(/./s, 'a path or the name of a variable')),
  git: (field) => field.boolean(false),
  active: (field) => field.boolean(false),
  extra: names,
  group: names,
  with: listOf((field) =>
    field.text(/^(?!.*(\.txt|pyproject\.toml|\.yml)$)[^\s-].*$/, 'a package such as "numpy<2" or "conda:ffmpeg"'),
  ),
} satisfies Readers;

export interface RunOptions extends ReadBy<typeof READERS> {}

export const RUN_OPTIONS: Readonly<Record<keyof RunOptions, OptionFacts>> = {
  project: {
    flag: ['--project <folder>', 'Send this parent directory, and run the program in the current one.'],
    cli: {
      help: ['Files and variables', 2],
      inProject: 'choose the folder that is sent',
      inRehearsal: true,
      none: 'drops',
    },
    rules: { parent: null, replaces: [], isInherited: true },
  },
  resultsFrom: {
    flag: [
      '--results-from <id>',
      'Wait for this task, and copy its results into the project before starting (repeatable; later results overwrite earlier ones).',
      'list',
    ],
    cli: { help: ['Sweeps and pipelines', 5], inProject: 'refer to specific tasks', inRehearsal: true, none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: true },
  },
  git: {
    flag: ['--git', 'Give the task a shallow Git repository at the current commit.', 'switch'],
    cli: { help: ['Files and variables', 3], inProject: true, inRehearsal: true, none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: true },
  },
  without: {
    flag: [
      '--without <input>',
      'Run although the task lacks this path or variable, which the program seems to read (repeatable).',
      'list',
    ],
    cli: { help: ['Files and variables', 8], inProject: true, inRehearsal: true, none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: true },
  },
  active: {
    flag: ['--active', 'Install the packages of your active virtual or conda environment.', 'switch'],
    cli: { help: ['Packages', 1], inProject: "read your shell's environment", inRehearsal: true, none: 'drops' },
    rules: { parent: null, replaces: ['setup', 'setupFiles', 'extra', 'group'], isInherited: true },
  },
  extra: {
    flag: ['--extra <name>', "Also install this extra from the project's optional dependencies (repeatable).", 'list'],
    cli: { help: ['Packages', 2], inProject: true, inRehearsal: true, none: 'name' },
    rules: { parent: null, replaces: [], isInherited: true },
  },
  group: {
    flag: ['--group <name>', 'Also install this dependency group (repeatable).', 'list'],
    cli: { help: ['Packages', 3], inProject: true, inRehearsal: true, none: 'name' },
    rules: { parent: null, replaces: [], isInherited: true },
  },
  with: {
    flag: ['--with <package>', 'Also install this package, or conda:NAME from conda-forge (repeatable).', 'list'],
    cli: { help: ['Packages', 4], inProject: true, inRehearsal: true, none: 'name' },
    rules: { parent: null, replaces: [], isInherited: true },
  },
};

type Fields = Readonly<Record<string, unknown>>;

/** Separates these options from the fields of the task. @throws UserError */
export function readRunOptions(all: Fields = {}): { readonly options: RunOptions; readonly given: Fields } {
  const options = parsed(() => new Field('', all).fields(READERS));
  if (!options.ok) throw new UserError(options.error.replace(/^\.(\w+)\S*/, '"$1"'));
  const others = Object.entries(all).filter(([key, value]) => value !== undefined && !Object.hasOwn(READERS, key));
  return { options: options.value, given: Object.fromEntries(others) };
}
