/** The row that describes an option of a task. Its decisions are required fields, so that the compiler asks for each. */
import type { Field } from '../../../../spec/field.ts';
import type { Feature } from '../../nodes/features.ts';
import type { TaskSpec } from '../../task.ts';
import type { InputContext } from '../task-input.ts';

/** A flag, its help, and the form of its value, which is text by default. The last four forms are repeatable. */
export type TaskFlag = readonly [
  usage: string,
  help: string,
  form?: 'switch' | 'number' | 'list' | 'variables' | 'secrets' | 'sweep',
];

/** The headings of the help, in their order. */
export const HELP_GROUPS = [
  'Resources',
  'Files and variables',
  'Packages',
  'Sweeps and pipelines',
  'Failures',
  'Interruptions',
  'Time and cost',
] as const;

/** What the command line does with the flags of an option. */
interface CommandLineFacts {
  /** The heading in the help, and the position below it. */
  readonly help: readonly [group: (typeof HELP_GROUPS)[number], position: number];
  /** True if `synkti.toml` may set it, which can be a stranger's file. Otherwise, it completes "a project's settings cannot". */
  readonly inProject: true | string;
  /** True if `run --rehearse` obeys it, or else why it does not: see packages/rehearsal/src/command/flags.ts. */
  readonly inRehearsal: true | 'other-hardware' | 'interrupts' | 'starts-at-once';
  /** The word `none` drops a project's setting, is a value of the option, or is an ordinary name if there is no setting. */
  readonly none: 'drops' | 'value' | 'name';
}

/** What all options have, including those that only `synkti run` knows. */
export interface OptionFacts {
  readonly flag?: TaskFlag;
  /** The flags for the other keys of an option that can be an object. `flag` then sets the key `folder`. */
  readonly parts?: Readonly<Record<string, TaskFlag>>;
  /** It is null for an option without a flag. */
  readonly cli: CommandLineFacts | null;
  readonly rules: {
    /** The option that this one refines, and with which it is dropped. With a problem, it is refused without that option. */
    readonly parent: readonly [option: string, problem?: string] | null;
    /** The inherited options that it replaces, because a task cannot have both. */
    readonly replaces: readonly string[];
    /** True if `run --continue` takes it from the stored settings. Variables come from the spec instead. */
    readonly isInherited: boolean;
  };
}

/** A property of a public interface, as TypeScript source. */
export interface Property {
  readonly type: string;
  readonly doc?: string;
}

export interface TaskOption extends OptionFacts {
  /** Validates the value that the user wrote, or supplies the default. */
  readonly read: (field: Field, ctx: InputContext) => unknown;
  /** The field of the spec that takes the value as it is. Without it, queue/submission.ts combines the value with others. */
  readonly stored?: keyof TaskSpec;
  /** The feature that a task with this option requires. Such an option has no default. Without it, older nodes ignore the option. */
  readonly feature?: Feature;
  /** The label of a line in `synkti tasks show`, and its text. The line is left out if the text is null. */
  readonly shown?: readonly [label: string, text: (spec: TaskSpec, nowMs: number) => string | null];
  /** How `--continue` compares the option with that of the old task. */
  readonly compared: {
    /**
     * Returns its value as text, which must not be rounded. `continuation` describes the continuation itself, `files` and the
     * `members` of an array are compared one by one, and continuation/options.ts has each `custom` comparison.
     */
    readonly by:
      | ((spec: TaskSpec) => string | number | null | undefined)
      | 'continuation'
      | 'files'
      | 'members'
      | 'custom';
    /** True if a task that is done could have had other results with another value. continuation/work.ts must then cover it. */
    readonly changesResults: boolean;
  };
  /** Its property in `TaskOptions`, whether a state of Step Functions has it and how it differs there, and whether an Executor takes it. */
  readonly api: Property & { readonly inStates: boolean | Partial<Property>; readonly inExecutor: boolean };
}
