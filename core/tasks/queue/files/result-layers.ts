/** The results of other tasks that `--results-from` lays over a working folder. The task has each in `data` too. */
import { optional, type ReadBy, type Readers } from '../../../spec/field.ts';
import { innerPath, taskId, wallTime } from '../fields.ts';

/** The checkpoint folder that `synkti run` gives to a program which names none. */
export const PRIVATE_CHECKPOINT = '.synkti-checkpoint';

export const RESULT_LAYER = {
  id: taskId,
  /** Where its output folder lies in the working folder. This is absent if that is the working folder itself. */
  path: optional(innerPath),
  /**
   * The time of its submission, which all its files get. They are then newer than the files that it was sent, and older
   * than each later edit, also one that the user made while it ran.
   */
  modifiedMs: wallTime,
  /** The state of `synkti.checkpoint` carries over: it has run the same script, and the user has not declined. */
  isSameScript: (field) => field.boolean(false),
} satisfies Readers;

export interface ResultLayer extends ReadBy<typeof RESULT_LAYER> {}

/** python/synkti/checkpoint.py writes these names into any checkpoint folder. All of the private one is state. */
const STATE =
  /(?:^|\/)(?:\.synkti-checkpoint\/(.*)|((?:synkti-(?:[\da-f]{32}-)?(?:state\.pickle|files-\d+\/)|\.synkti-draft-).*))$/s;

/** Returns the path within the checkpoint folder if a result is saved state, and otherwise null. */
export function statePathOf(path: string): string | null {
  const [, inPrivate, named] = STATE.exec(path) ?? [];
  return inPrivate ?? named ?? null;
}
