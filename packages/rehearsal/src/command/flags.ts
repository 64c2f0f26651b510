/** Fits the flags of `synkti run` to a rehearsal on this machine, and says what it cannot honor. Pure. */

import { wrap } from '@synkti/client/terminal';
import { isLocalPath } from '@synkti/core/tasks/queue/data/data-urls';
import { producerOf } from '@synkti/core/tasks/queue/fields';
import type { OptionFacts } from '@synkti/core/tasks/queue/input/task-options';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import { ALL_OPTIONS, flagKey, flagWords, type TaskFlags } from '@synkti/jobs/submit';
import { DETERMINISM_NOTE, withDeterminism } from './determinism.ts';

const optionsWith = (reason: NonNullable<OptionFacts['cli']>['inRehearsal']): string[] =>
  ALL_OPTIONS.flatMap(([, { flag, cli }]) => (flag !== undefined && cli?.inRehearsal === reason ? flagKey(flag) : []));

const NOT_HONORED: readonly (readonly [names: readonly string[], reason: string])[] = [
  [optionsWith('other-hardware'), 'The program gets the hardware of this machine.'],
  [optionsWith('interrupts'), 'It still interrupts the task, because an On-Demand node can fail too.'],
  [['cluster', 'profile', 'region', 'endpoint'], 'It contacts neither AWS nor a cluster.'],
  [optionsWith('starts-at-once'), 'Its task starts at once.'],
];

const textsOf = (value: unknown): string[] => [value ?? []].flat().map(String);

/** @throws UserError for flags without which the rehearsal would be about another program */
export function rehearsedFlags(
  given: TaskFlags,
  shell: NodeJS.ProcessEnv = {},
): { readonly flags: TaskFlags; readonly notes: readonly string[] } {
  const problem = findProblem(given);
  if (problem !== null) throw new UserError(wrap(problem, 72).join('\n'));
  const isSpot = (name: string): boolean => name.startsWith('onDemand') && given[name] === 'none';
  const hasGpus = [given.gpus, given.gpuMemory].some((value) => !['undefined', 'none', '0'].includes(String(value)));
  const isHonored = (name: string): boolean => isSpot(name) || (hasGpus && name === 'gpus');
  const notes = NOT_HONORED.flatMap(([names, reason]) => {
    const words = flagWords(
      Object.fromEntries(names.flatMap((name) => (isHonored(name) ? [] : [[name, given[name]]]))),
    );
    return words.length === 0 ? [] : `a rehearsal cannot honor ${words.map(shellWord).join(' ')}. ${reason}`;
  });
  const dropped = NOT_HONORED.flatMap(([names]) => names.map((name) => [name, undefined]));
  // Without its ARN, a secret comes from the shell like the others.
  const secret = given.secret && textsOf(given.secret).map((one) => one.replace(/=arn:.*/s, ''));
  const flags = { ...given, ...Object.fromEntries(dropped), secret };
  if (!hasGpus) return { flags, notes };
  return { flags: { ...flags, env: withDeterminism(textsOf(given.env), shell) }, notes: [...notes, DETERMINISM_NOTE] };
}

function findProblem({ continue: old, suspend, data, resultsFrom }: TaskFlags): string | null {
  if (old !== undefined) {
    return `A rehearsal runs the program from its start, and cannot read the task ${old}. Name the program and its flags, and leave out --continue.`;
  }
  if (suspend === true) {
    return 'A rehearsal of --suspend needs root and a bundle of CRIU, so it needs a task file. See docs/suspend.md.';
  }
  const remote = textsOf(data).find((url) => !isLocalPath(url) && /^(s3|task):/i.test(url));
  if (remote !== undefined) {
    const place = producerOf(remote) === null ? 'AWS' : 'a cluster';
    return `A rehearsal never contacts ${place}, so it needs a local sample of ${remote}. Copy a few files into a folder, and name that in its place, as in --data ./sample. The program finds it at the same place in $SYNKTI_DATA_DIR.`;
  }
  const [id] = textsOf(resultsFrom);
  if (id === undefined) return null;
  return `A rehearsal never contacts a cluster, so it needs a local sample of the results of ${id}. Copy them to their usual paths in your project, and leave out --results-from.`;
}
