/** Advice from what a task has observed: the input that it has missed, and the variables that its libraries have read. */
import { resolve } from 'node:path';
import { type Advice, joinChanges } from '@synkti/client/terminal';
import { several } from '@synkti/core/text/format';
import { formatChanges } from '../correction.ts';
import { observedRefusal, possibleRefusals } from '../inputs/left-out.ts';
import { likelyChanges, refusalsText } from '../refusals.ts';
import { adviseOnPath } from './paths.ts';
import type { FailedRun, PreflightCheck } from './rule.ts';

/** Explains why the task has stopped itself, and adds what the program may miss next. */
export function explainMiss(failure: FailedRun): Advice | null {
  const { leftOut, tail, project, wanted } = failure;
  let miss = observedRefusal(leftOut, tail);
  if (miss?.refusal === undefined) return null;
  const { without } = miss.refusal;
  // The wider project can ignore the path.
  const data =
    miss.changes?.project && adviseOnPath(failure, resolve(project.root, project.directory, without))?.changes?.data;
  if (miss.remedy && data) miss = { ...miss, changes: { ...miss.changes, data } };
  const all = [miss, ...possibleRefusals(leftOut, without).filter(({ refusal }) => refusal?.without !== without)];
  const text = refusalsText(
    all,
    failure,
    (changes) => formatChanges(changes, wanted.isFlags),
    'The task missed an input.',
  );
  const changes = likelyChanges(all, failure);
  return changes ? { text: `${text}\n`, remedy: 'answer-miss', changes } : { text };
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

export const checkNativeVariables: PreflightCheck = ({ leftOut, code }) => {
  const env = leftOut.flatMap(({ without, reader }) =>
    reader === undefined && NATIVE_VARIABLE.test(without) ? without : [],
  );
  if (env.length === 0 || !code.some(({ text }) => /torch|tensorflow|keras|jax|numpy/.test(text))) return null;
  const text = `your shell sets ${several(env)}, which can change results, and is not passed to the task.`;
  return { text, remedy: 'pass-native-variables', changes: { env }, isRepeated: true };
};
