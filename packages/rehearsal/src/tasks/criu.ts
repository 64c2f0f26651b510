/** What a rehearsal needs to suspend the user's tasks. */
import { resolve } from 'node:path';
import { CRIU_PROBLEMS } from '@synkti/core/tasks/queue/keys';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';
import type { EmulatorEvent } from '@synkti/emulator';
import { isBundle } from '@synkti/jobs/criu';
import type { Flags } from '../flags.ts';

/** Says what to do if CRIU does not work on a rehearsed node. */
export function criuAdvice(bootsNodes: boolean): string {
  const bundle =
    'Make a bundle with "synkti bundle-criu", and name it with --criu, or in the option suspend of your app.';
  return bootsNodes ? `${bundle} --boot also needs a Docker Engine that grants CAP_CHECKPOINT_RESTORE.` : bundle;
}

/** The field `suspend` of the default stack's spec. */
export interface SuspendSettings {
  readonly criuFolder?: string;
}

/** Returns null if no task uses `suspend`. @throws UserError */
export function readSuspend(flags: Flags, specs: readonly TaskSpec[], hasStack: boolean): SuspendSettings | null {
  const first = specs.find(({ suspend }) => suspend === true);
  if (flags.criu !== undefined && hasStack)
    throw new UserError('Cannot use --criu with a stack, because its option suspend names the bundle.');
  if (first === undefined) {
    if (flags.criu !== undefined) throw new UserError('--criu needs a --task-file with "suspend": true.');
    return null;
  }
  if (flags.boot === undefined && process.platform !== 'linux') {
    throw new UserError(`The task ${first.id} uses "suspend", which only Linux can rehearse. Use a virtual machine.`);
  }
  if (flags.boot === undefined && process.getuid?.() !== 0) {
    throw new UserError(
      `The task ${first.id} uses "suspend", which only root can rehearse. Its program then runs as root too. Put this before the command: sudo env "PATH=$PATH"`,
    );
  }
  if (flags.criu === undefined) return {};
  if (isBundle(flags.criu)) return { criuFolder: resolve(flags.criu) };
  throw new UserError(`--criu: ${flags.criu} is not a bundle of CRIU. To make one, run: synkti bundle-criu`);
}

/** Returns a sentence if the event shows that CRIU does not work on a node, and otherwise null. */
export function criuProblemIn(event: EmulatorEvent): string | null {
  if (event.type !== 'object' || event.change.type !== 'put' || !event.change.key.startsWith(CRIU_PROBLEMS))
    return null;
  return `${event.change.key.slice(CRIU_PROBLEMS.length)} cannot run tasks with suspend, because ${event.change.text()}`;
}
