/** The options that name a task's program, and the hardware that it needs. row.ts explains the fields. */
import { optional } from '../../../../spec/field.ts';
import { BOUNDS, IMAGE, taskId } from '../../fields.ts';
import { MAX_ON_DEMAND_AFTER, readDiskGiB, readGpuModels } from '../../nodes/request-fields.ts';
import * as input from '../task-input.ts';
import { TASK_DEFAULTS } from '../task-input.ts';
import type { TaskOption } from './row.ts';
import { continuesText, size, words } from './texts.ts';

export const PROGRAM_OPTIONS = {
  id: {
    read: optional(taskId),
    flag: ['--id <id>', 'Name for the task, using lowercase letters, digits, and hyphens (default: generated).'],
    cli: { help: ['Sweeps and pipelines', 1], inProject: 'refer to specific tasks', inRehearsal: true, none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: false },
    compared: { by: 'continuation', changesResults: false },
    api: { type: 'string', inStates: false, inExecutor: false },
  },
  continue: {
    read: optional(taskId),
    flag: [
      '--continue <id>',
      'Resume a failed or canceled task from its last checkpoint, using your current files. In an array, finished tasks are not run again.',
    ],
    feature: 'continue',
    shown: ['Continues', continuesText],
    cli: { help: ['Failures', 2], inProject: 'refer to specific tasks', inRehearsal: true, none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: false },
    compared: { by: 'continuation', changesResults: false },
    api: {
      type: 'string',
      doc: 'The ID of a failed or canceled task, from whose last checkpoint this one starts, with its own files. For an array, the tasks that are done are carried over with their outputs.',
      inStates: false,
      inExecutor: false,
    },
  },
  fromStart: {
    read: (field) => field.boolean(false),
    flag: ['--from-start', 'With --continue, ignore checkpoints and restart the unfinished tasks.', 'switch'],
    cli: { help: ['Failures', 3], inProject: 'refer to specific tasks', inRehearsal: true, none: 'drops' },
    rules: { parent: ['continue', '"fromStart" requires "continue".'], replaces: [], isInherited: false },
    compared: { by: 'continuation', changesResults: false },
    api: {
      type: 'boolean',
      doc: 'With `continue`, the tasks that are not done start from the beginning.',
      inStates: false,
      inExecutor: false,
    },
  },
  command: {
    read: optional(input.readCommand),
    cli: null,
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: ({ work }) => (work.kind === 'process' ? words(work.command) : null), changesResults: true },
    api: {
      type: 'readonly string[]',
      doc: 'Program and arguments, without a shell.',
      inStates: { type: 'string[]' },
      inExecutor: false,
    },
  },
  image: {
    read: optional((field) => field.text(IMAGE, 'an image such as "repo/name:tag"')),
    flag: ['--image <image>', 'Run this container image. The words after -- are passed to it as arguments.'],
    cli: { help: ['Packages', 7], inProject: true, inRehearsal: true, none: 'name' },
    rules: { parent: null, replaces: ['setup', 'setupFiles', 'active', 'extra', 'group', 'with'], isInherited: true },
    compared: { by: ({ work }) => (work.kind === 'container' ? work.image : null), changesResults: true },
    api: { type: 'string', inStates: true, inExecutor: false },
  },
  args: {
    read: optional(input.readArguments),
    cli: null,
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: ({ work }) => (work.kind === 'container' ? words(work.args) : null), changesResults: true },
    api: { type: 'readonly string[]', inStates: { type: 'string[]' }, inExecutor: false },
  },
  cpus: {
    read: optional(input.readCpus),
    flag: [
      '--cpus <number>',
      'Number of vCPUs to reserve. It also sets the thread count of numerical libraries (default: none).',
      'number',
    ],
    stored: 'cpus',
    feature: 'cpus',
    cli: { help: ['Resources', 1], inProject: true, inRehearsal: true, none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: ({ cpus }) => cpus, changesResults: false },
    api: {
      type: 'number',
      doc: 'Number of vCPUs that the task reserves. It gets this number in SYNKTI_CPUS and OMP_NUM_THREADS.',
      inStates: true,
      inExecutor: false,
    },
  },
  gpus: {
    read: optional((field) => field.integer(0, BOUNDS.gpus)),
    flag: [
      '--gpus <number>',
      'Number of GPUs, optionally with the models to use, such as L4:1 or A10G,L4:2 (default: 0).',
      'number',
    ],
    cli: { help: ['Resources', 3], inProject: true, inRehearsal: 'other-hardware', none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: ({ work }) => (work.gpus === 0 ? null : work.gpus), changesResults: false },
    api: { type: 'number', inStates: true, inExecutor: true },
  },
  gpuModels: {
    read: optional(readGpuModels),
    stored: 'gpuModels',
    feature: 'gpuModels',
    cli: null,
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: ({ gpuModels }) => gpuModels?.toSorted().join(), changesResults: false },
    api: {
      type: 'readonly string[]',
      doc: "The task runs only on a node with one of these GPU models, such as `['A10G', 'L4']`. `gpus` then defaults to 1.",
      inStates: { type: 'string[]' },
      inExecutor: true,
    },
  },
  memory: {
    read: (field, ctx) => (field.absent ? TASK_DEFAULTS.memoryMiB : input.readPositiveSize(field, ctx)),
    flag: ['--memory <size>', 'Memory to reserve, such as 4GiB or 4G (default: 512MiB).', 'number'],
    stored: 'memoryMiB',
    cli: { help: ['Resources', 2], inProject: true, inRehearsal: true, none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: ({ memoryMiB }) => size(memoryMiB), changesResults: false },
    api: { type: 'string | number', doc: 'Such as `4GiB`.', inStates: { type: 'string' }, inExecutor: false },
  },
  gpuMemory: {
    read: (field, ctx) => (field.absent ? 0 : input.readSize(field, ctx)),
    flag: ['--gpu-memory <size>', 'GPU memory to reserve (default: none).', 'number'],
    stored: 'gpuMemoryMiB',
    cli: { help: ['Resources', 4], inProject: true, inRehearsal: 'other-hardware', none: 'drops' },
    rules: { parent: ['gpus'], replaces: [], isInherited: true },
    compared: { by: ({ gpuMemoryMiB }) => size(gpuMemoryMiB), changesResults: false },
    api: { type: 'string | number', inStates: { type: 'string' }, inExecutor: true },
  },
  disk: {
    read: optional(readDiskGiB),
    flag: [
      '--disk <size>',
      'Disk space to reserve, such as 500GiB. The cluster must allow it with capacity.maxTaskDisk (default: none).',
    ],
    stored: 'diskGiB',
    feature: 'disk',
    cli: { help: ['Resources', 5], inProject: true, inRehearsal: 'other-hardware', none: 'drops' },
    rules: { parent: null, replaces: [], isInherited: true },
    compared: { by: ({ diskGiB = 0 }) => size(diskGiB * 1024), changesResults: false },
    api: {
      type: 'string',
      doc: 'Disk that the task reserves, such as `500GiB`. The cluster needs `capacity.maxTaskDisk`.',
      inStates: true,
      inExecutor: true,
    },
  },
  onDemand: {
    read: (field) => field.json !== 'none' && field.boolean(false),
    flag: ['--on-demand', 'Run only on On-Demand nodes, which cost more than Spot but are not reclaimed.', 'switch'],
    cli: { help: ['Interruptions', 5], inProject: true, inRehearsal: 'interrupts', none: 'value' },
    rules: { parent: null, replaces: ['onDemandAfter'], isInherited: true },
    compared: { by: ({ onDemandAfter }) => (onDemandAfter === 0 ? 'true' : null), changesResults: false },
    api: {
      type: 'boolean',
      doc: 'Run only on On-Demand nodes, which cost more than Spot but are not reclaimed.',
      inStates: true,
      inExecutor: true,
    },
  },
  onDemandAfter: {
    read: (field) => (field.absent || field.json === 'none' ? undefined : field.integer(0, MAX_ON_DEMAND_AFTER)),
    flag: [
      '--on-demand-after <number>',
      'Switch to On-Demand nodes once the task has lost this many nodes, or none to stay on Spot (default: none).',
      'number',
    ],
    stored: 'onDemandAfter',
    feature: 'onDemand',
    cli: { help: ['Interruptions', 6], inProject: true, inRehearsal: 'interrupts', none: 'value' },
    rules: { parent: null, replaces: ['onDemand'], isInherited: true },
    compared: { by: ({ onDemandAfter }) => onDemandAfter || null, changesResults: false },
    api: {
      type: 'number',
      doc: 'Switch to On-Demand nodes once the task has lost this many nodes, from 0 to 100. Planned moves do not count.',
      inStates: true,
      inExecutor: true,
    },
  },
} as const satisfies Readonly<Record<string, TaskOption>>;
