import { isList, type Json, type JsonObject } from '../json.ts';
import type { AwsEmulator } from '../types.ts';
import type { Asset } from './assets.ts';
import type { Clients } from './clients.ts';
import { DeployError } from './errors.ts';
import type { StackFacts } from './forms.ts';
import type { Standing, TemplateHooks } from './hooks.ts';
import type { NoteDetails } from './parameters.ts';
import type { Props } from './props.ts';

/** The deployed stack, as the context of its resources. */
export interface StackContext {
  readonly cloud: AwsEmulator;
  readonly clients: Clients;
  readonly stack: StackFacts;
  readonly hooks: TemplateHooks;
  /** Returns the ARN of the role with which CloudFormation deploys, or null. */
  readonly serviceRole: () => string | null;
  readonly standing: () => readonly Standing[];
  /** Null when the object is not an asset of the template. */
  readonly assetAt: (bucket: string, key: string) => Asset | null;
  /** Returns the ARN of a listener that replaces one of another stack. */
  readonly listenerFor: (arn: string) => Promise<string>;
  /** Changes the value of an SSM parameter before it is written, and records the changes in the stack's notes. */
  readonly adaptParameter: (name: string, value: string) => Promise<string>;
  /** Replaces ports that the system does not let the user bind. */
  readonly portOf: (port: number) => number;
  /** Records a difference from AWS. Repeated notes count once. */
  readonly note: (logicalId: string | null, text: string, details?: NoteDetails) => void;
  /** Deletes something outside the stack after the stack's deletion. The last one is deleted first. */
  readonly atEnd: (undo: () => unknown) => void;
}

export interface Call {
  readonly logicalId: string;
  readonly type: string;
  readonly props: Props;
  readonly context: StackContext;
  /** The existing resource; null to create one. */
  readonly before: Standing | null;
  /** Physical ID of the existing resource. For a new one: its name in the template, or a generated name. */
  readonly name: string;
}

export interface Made {
  readonly physicalId: string;
  readonly attributes?: JsonObject;
  readonly memo?: JsonObject;
}

/** Creates, updates, and deletes resources of one type. */
export interface ResourceType {
  /** Property with the name, and the maximum length of a generated name. Default: no property, and 100 characters. */
  readonly name?: readonly [property: string, maxLength: number];
  /** A change of these properties needs a new resource, in addition to those in AWS's schema. */
  readonly immutable?: readonly string[] | 'all';
  /** Creates a resource or updates it. The result contains only what is new. By default, the name is the physical ID. */
  put(call: Call): Partial<Made> | Promise<Partial<Made>>;
  /** Absent when there is nothing to delete. */
  remove?(standing: Standing, context: StackContext): unknown;
}

export type ResourceTypes = Readonly<Record<string, ResourceType>>;

export const arnOf = (context: StackContext, service: string, rest: string): string =>
  `arn:aws:${service}:${context.stack.region}:${context.stack.accountId}:${rest}`;

/** Returns a value that an AWS response must contain. */
export function known<T>(value: T | undefined, what: string): T {
  if (value === undefined) throw new DeployError('RESOURCE', `The emulator returned no ${what}.`);
  return value;
}

export const textOf = (value: Json | undefined): string => (typeof value === 'string' ? value : '');

export const listOf = (value: Json | undefined): readonly Json[] => (isList(value) ? value : []);
