/** The defaults of a service make each deployment ten minutes longer, so only some seeds keep them. */
import { Dice, words } from './dice.ts';
import { NEXT, type Story } from './play.ts';

/** Those seeds can end with a deployment into a full quota. */
export function withDefaults(seed: number, { title, lines }: Story): Story {
  const dice = new Dice(seed, 'defaults');
  // A story with these words has chosen its times for them.
  const isFree = !lines.some((line) =>
    / expect |bake=|alarms=|surge=|stages=|functions=requests|preset=local/.test(line),
  );
  const hasOnlyWeb = !lines.some((line) => /^cluster .*\b(tasks|singleton|replicas)\b/.test(line));
  if (!isFree || !hasOnlyWeb || !dice.chance(0.25)) return { title, lines: ['cluster defaults=off', ...lines] };
  const errors = new Dice(seed, 'server errors');
  const fullQuota = [
    NEXT,
    '0s quota spot=4 on-demand=0 for=40m',
    dice.chance(0.4) && '0s sicken slot=0',
    errors.chance(0.3) && '0s incident for=30m',
    words(
      `3m deploy web=${dice.pick('good', 'good', 'exits', 'errors')}`,
      dice.chance(0.4) && 'in-place',
      errors.chance(0.3) && 'ignore-errors',
    ),
  ];
  return {
    title,
    lines: [
      words('cluster', errors.chance(0.3) && 'shared-balancer'),
      ...lines,
      ...(dice.chance(0.5) ? fullQuota.filter((line) => line !== false) : []),
    ],
  };
}
