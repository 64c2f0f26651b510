/**
 * Types that say which protocols' fields a function of the worker may change. state.ts groups the fields by protocol, and
 * core/access.ts explains how the declarations are enforced.
 *
 *     function reconcileArchive(state: Writable<'archive'>)   changes the archive, and only reads the other fields
 *     function freeResources(state: ReadonlyState)            changes no protocol's fields
 *
 * Every function may emit effects, ask to be woken up, and send requests. The callback for a response runs in a later step,
 * but counts for the function that sends the request.
 *
 * A task is often passed beside the state, and its type says in the same way which of its parts may change.
 * running/task-state.ts groups its fields into those parts.
 *
 *     function markLost(task: WritableTask<'lease'>)          changes the task's lease, and only reads its other fields
 *     function isHeld(task: ReadonlyTask)                     changes nothing
 */
import type { WithWritable } from '../../access.ts';
import type { OwnedTask, TaskParts } from './running/task-state.ts';
import type { Protocols, SharedFields, WorkerState } from './state.ts';

type FieldsByProtocol = { [Protocol in keyof Protocols]: keyof Protocols[Protocol] };

/**
 * The worker's state, in which only the fields of the given protocols, and the shared ones, can be changed. The condition
 * always holds. It keeps the compiler from expanding the type for an unknown protocol, which would be too complex.
 */
export type Writable<Protocol extends keyof Protocols> = [Protocol] extends [string]
  ? WithWritable<WorkerState, FieldsByProtocol[Protocol] | keyof SharedFields>
  : never;

export type ReadonlyState = Writable<never>;

type FieldsByPart = { [Part in keyof TaskParts]: keyof TaskParts[Part] };

/** A task in which only the fields of the given parts can be changed. */
export type WritableTask<Part extends keyof TaskParts> = [Part] extends [string]
  ? WithWritable<OwnedTask, FieldsByPart[Part]>
  : never;

export type ReadonlyTask = WritableTask<never>;
