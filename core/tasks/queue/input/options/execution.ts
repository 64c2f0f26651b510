/** The options that say how long a task runs, what it saves, and when it runs again. row.ts explains the fields. */
import { optional, orNull } from '../../../../spec/field.ts';
import { BOUNDS } from '../../fields.ts';
import { outputPathOf } from '../../files/task-folders.ts';
import * as input from '../task-input.ts';
import { TASK_DEFAULTS } from '../task-input.ts';
import type { TaskOption } from './row.ts';
import { checkpointText, computation, deadlineText, span, timeLimitText } from './texts.ts';

export const EXECUTION_OPTIONS = {
  expected: {
    read: orNull(input.readPositiveDuration),
    flag: ['--expected <time>', 'Expected run time, for example 2h.'],
    stored: 'expectedMs',
    shown: ['Expected', ({ expectedMs }) => computation(expectedMs)],
    cli: { help: ['Time and cost', 3], inProject: true, inRehearsal: 'starts-at-once', none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: ({ expectedMs }) => span(expectedMs), changesResults: false },
    api: { type: 'string', doc: 'Such as `2h`.', inStates: true, inExecutor: false },
  },
  timeLimit: {
    read: optional(input.readPositiveDuration),
    flag: ['--time-limit <time>', 'Fail the task after it has run for this long in total, such as 10h or 10:00:00.'],
    stored: 'timeLimitMs',
    shown: ['Time limit', timeLimitText],
    cli: { help: ['Time and cost', 1], inProject: true, inRehearsal: true, none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: ({ timeLimitMs }) => span(timeLimitMs), changesResults: false },
    api: {
      type: 'string',
      doc: 'Longest computing time over all executions, such as `10h`. Then the task fails.',
      inStates: true,
      inExecutor: false,
    },
  },
  timeLimitFor: {
    read: optional((field) => field.oneOf('all-work', 'kept-work')),
    flag: [
      '--time-limit-for <work>',
      'What counts toward the time limit: all-work, or kept-work to leave out work that was lost (default: all-work).',
    ],
    stored: 'timeLimitFor',
    feature: 'timeLimitFor',
    cli: { help: ['Time and cost', 2], inProject: true, inRehearsal: true, none: 'drops' },
    rules: { parent: ['timeLimit', '"timeLimitFor" requires "timeLimit".'], replaces: [], isInherited: true },
    compared: { by: ({ timeLimitFor = 'all-work' }) => timeLimitFor, changesResults: false },
    api: {
      type: "'all-work' | 'kept-work'",
      doc: 'With `kept-work`, the time limit does not count work that an interruption or a failure has lost.',
      inStates: { type: 'string' },
      inExecutor: false,
    },
  },
  deadline: {
    read: (field, ctx) => (field.absent ? null : input.readDeadline(field, ctx.wallMs)),
    flag: [
      '--deadline <time>',
      'When the task should be finished, such as 12h (from now) or 2026-11-24T10:00Z. Requires --expected.',
    ],
    stored: 'deadline',
    shown: ['Deadline', deadlineText],
    cli: { help: ['Time and cost', 4], inProject: true, inRehearsal: 'starts-at-once', none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: false },
    compared: { by: 'custom', changesResults: false },
    api: {
      type: "string | { readonly at: string; readonly policy?: 'uniform-progress' | 'adaptive' }",
      doc: 'Time from the start of the state, such as `12h`.',
      inStates: { type: 'string' },
      inExecutor: false,
    },
  },
  checkpoint: {
    read: orNull(input.readCheckpoint),
    flag: [
      '--checkpoint <folder>',
      'Directory where the program saves its checkpoints. It is restored after an interruption. Use . for every file that the task writes.',
    ],
    parts: {
      interval: [
        '--checkpoint-interval <time>',
        'How often to upload the checkpoint directory, or none to turn off periodic uploads (default: 10m).',
      ],
      notify: [
        '--notify <how>',
        'How to warn the program of an interruption: signal, none, or a localhost URL that it listens on (default: signal).',
      ],
      pause: [
        '--checkpoint-pause',
        'Pause the task briefly for each checkpoint. Use this if it writes files constantly. Some programs fail when paused.',
        'switch',
      ],
      resumeFrom: [
        '--resume-from <pattern>',
        "File or directory that the program saves, such as 'ckpt/*.pt'. Implies --checkpoint . and requires --resume-args.",
      ],
      resumeArgs: [
        '--resume-args <arguments>',
        "Arguments to add when the task resumes, such as '--resume {}'. {} stands for the newest complete match of --resume-from.",
      ],
    },
    stored: 'checkpoint',
    shown: ['Saves', checkpointText],
    cli: { help: ['Interruptions', 1], inProject: true, inRehearsal: true, none: 'name' },
    rules: { parent: null, replaces: ['suspend', 'suspendInterval'], isInherited: true },
    compared: { by: 'custom', changesResults: false },
    api: {
      type: 'string | { readonly folder: string; readonly interval?: string; readonly notify?: string; readonly pause?: boolean; readonly resumeFrom?: string; readonly resumeArgs?: string }',
      doc: 'With `pause`, the task is stopped briefly for each checkpoint. That saves files that never rest, but harms some programs.',
      inStates: { type: 'string' },
      inExecutor: false,
    },
  },
  suspend: {
    read: (field) => (field.boolean(false) ? true : undefined),
    flag: [
      '--suspend',
      "Save the program's memory and resume it on another node, so that it needs no checkpoint code (experimental).",
      'switch',
    ],
    stored: 'suspend',
    feature: 'suspend',
    cli: { help: ['Interruptions', 3], inProject: true, inRehearsal: true, none: 'drops' },
    rules: { parent: null, replaces: ['checkpoint'], isInherited: true },
    compared: { by: ({ suspend }) => (suspend === true ? 'true' : null), changesResults: false },
    api: {
      type: 'boolean',
      doc: 'Experimental: continue the command on another node from its memory. The cluster needs the option `suspend`.',
      inStates: true,
      inExecutor: false,
    },
  },
  suspendInterval: {
    read: (field) => input.readInterval(field, TASK_DEFAULTS.suspendIntervalMs),
    flag: [
      '--suspend-interval <time>',
      'How often --suspend saves the memory, or none to turn off periodic saves (default: 30m).',
    ],
    cli: { help: ['Interruptions', 4], inProject: true, inRehearsal: true, none: 'value' },
    rules: { parent: ['suspend', '"suspendInterval" requires "suspend".'], replaces: [], isInherited: true },
    compared: {
      by: (spec) => (spec.suspend === true ? span(spec.checkpoint?.intervalMs) : null),
      changesResults: false,
    },
    api: {
      type: 'string',
      doc: 'Time between two saves of its memory, such as `1h`, or `none`. The default is 30 minutes.',
      inStates: true,
      inExecutor: false,
    },
  },
  output: {
    read: (field, ctx) => (field.absent ? undefined : input.readOutput(field, ctx)),
    flag: [
      '--output <folder>',
      'Directory to keep as the result, which you download with synkti tasks get. Use . for every file that the task writes.',
    ],
    stored: 'output',
    cli: { help: ['Files and variables', 5], inProject: true, inRehearsal: true, none: 'name' },
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: outputPathOf, changesResults: false },
    api: {
      type: 'string',
      doc: 'Folder with the results, relative to the working folder. It is uploaded before the task is done.',
      inStates: {
        doc: 'Folder with the results, relative to the working folder. The state returns its address as `outputUri`.',
      },
      inExecutor: false,
    },
  },
  retries: {
    read: (field) => field.integer(0, BOUNDS.retries, TASK_DEFAULTS.retries),
    flag: ['--retries <number>', 'Number of retries after the task fails (default: 2).', 'number'],
    stored: 'retries',
    cli: { help: ['Failures', 1], inProject: true, inRehearsal: true, none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: ({ retries }) => retries, changesResults: false },
    api: { type: 'number', inStates: true, inExecutor: false },
  },
  priority: {
    read: (field) => field.integer(0, BOUNDS.priority, TASK_DEFAULTS.priority),
    flag: ['--priority <number>', 'Priority from 0 to 9, where 9 runs first (default: 5).', 'number'],
    stored: 'priority',
    cli: { help: ['Sweeps and pipelines', 6], inProject: true, inRehearsal: 'starts-at-once', none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: ({ priority }) => priority, changesResults: false },
    api: { type: 'number', inStates: true, inExecutor: true },
  },
} as const satisfies Readonly<Record<string, TaskOption>>;
