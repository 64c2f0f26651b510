import { type Advice, joinChanges } from '@synkti/client/terminal';
import { several } from '@synkti/core/text/format';
import { observedRefusal } from '../inputs/left-out.ts';
import { adviseOnModule } from './modules.ts';
import type { FailedRun, PreflightCheck } from './rule.ts';

/** Explains why the task has stopped itself. */
export function explainMiss(failure: FailedRun): Advice | null {
  const module = /^The task stopped, because .+? imports (\w+), which your/m.exec(failure.tail)?.[1];
  return module ? adviseOnModule(failure, module) : (observedRefusal(failure.leftOut, failure.tail) ?? null);
}

/** Offers the variables of the shell that a library has read in vain, or that the error names. */
export function explainUnsetVariable({ leftOut, tail, findings }: FailedRun): Advice | null {
  const named = new Set(
    tail.match(/\b[A-Z][A-Z\d]*_\w+\b|(?<=KeyError: '|ariable '?)\w+|\w+(?=: (unbound|parameter))/g),
  );
  const variables = leftOut.filter(({ names }) => /^(variable|named):/.test(names[0] ?? ''));
  const inError = variables.filter(({ without }) => named.has(without));
  const read = variables.filter(({ without }) => findings.unsetVariables?.split(' ').includes(without));
  const advice = (inError.length > 0 ? inError : read).flatMap((one) => one.refusal('') ?? []);
  const names = advice.flatMap(({ refusal }) => refusal?.without ?? []);
  if (names.length === 0) return null;
  const commands = advice.flatMap((one) => one.commands ?? []);
  return {
    text: `The task lacks ${several(names, 20)}, which your shell sets and ${inError.length > 0 ? 'the error names' : 'a library has read'}.`,
    fix: commands.length > 0 ? 'Store each credential first:' : undefined,
    remedy: 'pass-missing-variable',
    commands,
    changes: joinChanges(advice),
  };
}

/** Native code reads these, which no task can observe, and they change what it calculates. */
const NATIVE_VARIABLE =
  /^(XLA_FLAGS|CUBLAS_WORKSPACE_CONFIG|NVIDIA_TF32_OVERRIDE|MKL_CBWR|TF_(DETERMINISTIC|ENABLE)_\w+)$/;

export const checkNativeVariables: PreflightCheck = ({ leftOut, sources }) => {
  const env = leftOut.flatMap(({ without, reader }) =>
    reader === undefined && NATIVE_VARIABLE.test(without) ? without : [],
  );
  if (env.length === 0 || !sources.some(({ text }) => /torch|tensorflow|keras|jax|numpy/.test(text))) return null;
  const text = `your shell sets ${several(env)}, which can change results, and is not passed to the task.`;
  return { text, remedy: 'pass-native-variables', changes: { env }, isRepeated: true };
};
