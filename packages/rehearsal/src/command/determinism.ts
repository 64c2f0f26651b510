/** Makes the runs of a rehearsal with `--gpus` comparable. By default, a GPU adds up numbers in another order each time. Pure. */

import { DETERMINISM_VARIABLE } from '@synkti/core/tasks/queue/files/run-layout';

/** XLA reads all of its flags from one variable, so this one is added to those of the user. */
const XLA_FLAG = '--xla_gpu_deterministic_ops=true';
const VARIABLES = {
  [DETERMINISM_VARIABLE]: '1',
  CUBLAS_WORKSPACE_CONFIG: ':4096:8',
  FLASH_ATTENTION_DETERMINISTIC: '1',
};
/** PyTorch and XLA both use these words after the name of the operation. */
const REFUSAL = /(?:Error: |^)(?:[A-Z_]+: )?([^\n:]{1,100}?) does not have a deterministic implementation/m;

export const DETERMINISM_NOTE =
  'the program gets the GPUs of this machine. So that runs can be compared, PyTorch and JAX use deterministic kernels, which can be slower.';

/** Adds the variables to the values of `--env`, each of which is `NAME=value`, or a name that takes the shell's value. */
export function withDeterminism(env: readonly string[], shell: NodeJS.ProcessEnv): string[] {
  const nameOf = (one: string): string => one.replace(/=.*/s, '');
  const given = env.findLast((one) => nameOf(one) === 'XLA_FLAGS');
  const xla = given === 'XLA_FLAGS' ? shell.XLA_FLAGS : given?.slice('XLA_FLAGS='.length);
  const added = { ...VARIABLES, XLA_FLAGS: `${xla ?? ''} ${XLA_FLAG}`.trim() };
  return [...env.filter((one) => !(nameOf(one) in added)), ...Object.entries(added).map((pair) => pair.join('='))];
}

/** Returns the operation that has refused the deterministic mode, by the log of a failed program. */
export const refusedOperation = (log: string): string | undefined => REFUSAL.exec(log)?.[1];
