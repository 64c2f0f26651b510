/** The options that say what a task gets, and how many copies of it run. row.ts explains the fields. */
import { optional } from '../../../../spec/field.ts';
import { several } from '../../../../text/format.ts';
import { shellWord } from '../../../../text/split-command.ts';
import { taskValues, valuesText } from '../../arrays/each.ts';
import { dataText } from '../../data/data-urls.ts';
import { BOUNDS } from '../../fields.ts';
import { readArray, readEach } from '../array-input.ts';
import * as input from '../task-input.ts';
import { TASK_DEFAULTS } from '../task-input.ts';
import type { TaskOption } from './row.ts';
import { span, usersFiles, words } from './texts.ts';

export const INPUT_OPTIONS = {
  after: {
    read: optional(input.readAfter),
    flag: ['--after <id>', 'Wait until this task or array has succeeded (repeatable, or separated by commas).', 'list'],
    stored: 'after',
    feature: 'after',
    shown: ['After', ({ after }) => (after === undefined ? null : several(after))],
    cli: {
      help: ['Sweeps and pipelines', 4],
      inProject: 'refer to specific tasks',
      inRehearsal: 'starts-at-once',
      none: 'drops',
    },
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: ({ after }) => words(after?.toSorted()), changesResults: false },
    api: {
      type: 'string | readonly string[]',
      doc: 'The IDs of tasks or whole arrays that must be done before this task starts.',
      inStates: false,
      inExecutor: false,
    },
  },
  data: {
    read: (field) => (field.absent ? [] : input.readDataUrls(field)),
    flag: [
      '--data <place>',
      'Input data: a local directory to upload, s3://bucket/prefix, or task:ID to wait for another task and read its output (repeatable).',
      'list',
    ],
    stored: 'data',
    shown: ['Data', ({ data }) => (data.length === 0 ? null : data.map(dataText).join(' '))],
    cli: { help: ['Files and variables', 4], inProject: true, inRehearsal: true, none: 'name' },
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: ({ data }) => words(data.map(dataText)), changesResults: true },
    api: {
      type: 'string | readonly string[]',
      doc: 'Local folders or files to upload, S3 prefixes, or `task:ID` for the output of a task or an array, for which this task then waits.',
      inStates: {
        type: 'string[]',
        doc: "S3 folders, such as the `outputUri` of an earlier state: `[sfn.JsonPath.stringAt('$.outputUri')]`.",
      },
      inExecutor: true,
    },
  },
  workdir: {
    read: optional((field) => field.text(/./s, 'a folder such as "."')),
    flag: ['--workdir <folder>', 'Send this directory, without ignored files and unused virtual environments.'],
    cli: {
      help: ['Files and variables', 1],
      inProject: 'choose the folder that is sent',
      inRehearsal: true,
      none: 'drops',
    },
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: 'files', changesResults: true },
    api: {
      type: 'string',
      doc: 'Folder that the task gets as its working folder.',
      inStates: {
        doc: 'Local folder that the task gets as its working folder. It is uploaded at deployment, without the virtual environments that the task does not name.',
      },
      inExecutor: false,
    },
  },
  setup: {
    read: optional(input.readText),
    flag: ['--setup <command>', 'Shell command to run in the directory once per node, before the first task.'],
    cli: { help: ['Packages', 5], inProject: true, inRehearsal: true, none: 'name' },
    rules: { parent: null, replaces: ['active', 'extra', 'group', 'with'], isInherited: true },
    compared: {
      by: ({ workdir }) => (workdir?.setup === undefined ? null : shellWord(workdir.setup)),
      changesResults: true,
    },
    api: {
      type: 'string',
      doc: 'Shell command that each node runs once in the folder.',
      inStates: true,
      inExecutor: true,
    },
  },
  setupFiles: {
    read: optional(input.readSetupFiles),
    flag: [
      '--setup-file <path>',
      'Repeat the setup only when this file changes. Use none if the setup needs no files (repeatable).',
      'list',
    ],
    cli: { help: ['Packages', 6], inProject: true, inRehearsal: true, none: 'value' },
    rules: { parent: ['setup', '"setupFiles" requires "setup", which reads them.'], replaces: [], isInherited: true },
    compared: {
      by: ({ workdir }) => workdir?.setupFiles && `[${words(usersFiles(workdir.setupFiles)) ?? ''}]`,
      changesResults: true,
    },
    api: {
      type: 'readonly string[]',
      doc: 'The only files and folders of `workdir` that the setup sees. A change of other files then does not repeat it.',
      inStates: {
        type: 'string[]',
        doc: 'The only files and folders of `workdir` that the setup sees. A change of other files then does not repeat it.\n\n@default - the setup sees all files, and runs again after any change',
      },
      inExecutor: true,
    },
  },
  env: {
    read: input.readEnvironment,
    flag: [
      '--env <name=value>',
      'Set an environment variable. NAME without a value copies it from your shell (repeatable).',
      'variables',
    ],
    stored: 'environment',
    cli: { help: ['Files and variables', 6], inProject: true, inRehearsal: true, none: 'name' },
    rules: { parent: null, replaces: [], isInherited: false },
    compared: { by: 'custom', changesResults: true },
    api: {
      type: 'Readonly<Record<string, string | null>>',
      doc: 'With null, a variable has the same value as in this process.',
      inStates: { type: '{ [name: string]: string }' },
      inExecutor: true,
    },
  },
  secrets: {
    read: optional(input.readSecrets),
    flag: [
      '--secret <name>',
      'Pass a secret from "synkti secrets set" as an environment variable. Use NAME=ARN for another secret in Secrets Manager (repeatable).',
      'secrets',
    ],
    cli: { help: ['Files and variables', 7], inProject: true, inRehearsal: true, none: 'name' },
    rules: { parent: null, replaces: [], isInherited: false },
    compared: { by: 'custom', changesResults: true },
    api: {
      type: 'Readonly<Record<string, string | null>>',
      doc: 'ARNs of secrets in Secrets Manager by environment variable. With null, the secret is that of `synkti secrets set`.',
      inStates: {
        type: '{ [name: string]: string }',
        doc: "Secrets by environment variable. For one of `synkti secrets set`, repeat its name: `{ API_TOKEN: 'API_TOKEN' }`. For another secret in Secrets Manager, give its ARN, and call `secret.grantRead(cluster)`.",
      },
      inExecutor: true,
    },
  },
  count: {
    read: optional((field) => field.integer(1, BOUNDS.arrayIndex + 1)),
    cli: null,
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: 'members', changesResults: true },
    api: {
      type: 'number',
      doc: 'Submits an array of this many equal tasks. Each gets its index in SYNKTI_ARRAY_INDEX.',
      inStates: false,
      inExecutor: false,
    },
  },
  array: {
    read: optional(readArray),
    flag: [
      '--array <range>',
      'Run one copy of the task for each index, such as 0-9999, 1,3,5, or 0-20:5. Each copy gets its index in SYNKTI_ARRAY_INDEX. With 0-99%5, at most 5 run at once.',
    ],
    shown: ['Array', ({ maxRunning }) => (maxRunning === undefined ? null : `runs at most ${maxRunning} at once`)],
    cli: { help: ['Sweeps and pipelines', 3], inProject: 'start a sweep', inRehearsal: true, none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: ({ maxRunning }) => (maxRunning === undefined ? null : `%${maxRunning}`), changesResults: false },
    api: {
      type: 'string',
      doc: 'Indexes instead of `count`, such as `100-199` or `1,3,5`. With `0-99%5`, at most five tasks run at once.',
      inStates: false,
      inExecutor: false,
    },
  },
  each: {
    read: optional(readEach),
    flag: [
      '--each <name=values>',
      'Run a sweep with one task for each value, such as LR=0.1,0.01. Repeat the flag to try every combination. Add --array to run only some of them, or --array %5 to run 5 at a time.',
      'sweep',
    ],
    stored: 'each',
    feature: 'each',
    shown: ['Values', (spec) => valuesText(taskValues(spec)) || null],
    cli: { help: ['Sweeps and pipelines', 2], inProject: 'start a sweep', inRehearsal: true, none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: 'members', changesResults: true },
    api: {
      type: 'Readonly<Record<string, readonly (string | number)[]>>',
      doc: 'Submits an array with one task for each combination of these variables, such as `{ LR: [0.1, 0.01], SEED: [1, 2] }`. `array` then selects some of the combinations, or limits them with `%5`.',
      inStates: false,
      inExecutor: false,
    },
  },
  stopTimeout: {
    read: (field) => (field.absent ? TASK_DEFAULTS.stopTimeoutMs : input.readStopTimeout(field)),
    flag: [
      '--stop-timeout <time>',
      'How long the program has to exit after SIGTERM. When its node shuts down, the default is the time that the checkpoint upload leaves, up to 2m (default: 30s).',
    ],
    stored: 'stopTimeoutMs',
    cli: { help: ['Interruptions', 2], inProject: true, inRehearsal: true, none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: ({ stopTimeoutMs }) => span(stopTimeoutMs), changesResults: false },
    api: {
      type: 'string',
      doc: 'Time between SIGTERM and SIGKILL. With the default of 30 s, a task with checkpoints on a draining node gets as long as its upload allows.',
      inStates: true,
      inExecutor: false,
    },
  },
} as const satisfies Readonly<Record<string, TaskOption>>;
