/** The steps of the end-to-end test that a user can choose. The timer and the deletion always run. */
import { suggestion } from '@synkti/core/text/nearest';
import { UserError } from '@synkti/core/text/user-error';

/** The minutes are guesses, from the manual's estimates and from how long CloudFormation usually takes. */
export const STEPS = {
  job: {
    minutes: 25,
    interruptions: 1,
    text: 'A job starts a cluster from zero, and survives an interruption, a crash, and a move to a peer.',
  },
  service: {
    minutes: 20,
    interruptions: 1,
    text: 'A container loses no request in an interruption, and agents replace its lost nodes.',
  },
  fallback: { minutes: 12, interruptions: 1, text: 'A Lambda function replaces a node whose agent is stopped.' },
  releases: { minutes: 18, interruptions: 0, text: 'A good version rolls out, and a bad one rolls back.' },
  cloudwatch: { minutes: 2, interruptions: 0, text: 'Logs, metrics, and events arrive, and the dashboard is valid.' },
  gpu: {
    minutes: 25,
    interruptions: 0,
    text: 'A task computes on a GPU, its use is reported, and it continues after a pause.',
  },
} as const;
export type Step = keyof typeof STEPS;
export const STEP_NAMES = Object.keys(STEPS) as readonly Step[];

/** @param only the value of `--only`. @throws UserError */
export function chosenSteps(only: string | undefined, gpus: string | undefined): readonly Step[] {
  const names = only?.split(',').map((name) => name.trim()) ?? STEP_NAMES.filter((name) => name !== 'gpu');
  const unknown = names.find((name) => !Object.hasOwn(STEPS, name));
  if (unknown !== undefined) {
    const advice = suggestion(unknown, STEP_NAMES) || ` Use these names: ${STEP_NAMES.join(',')}.`;
    throw new UserError(`The end-to-end test has no step "${unknown.slice(0, 60)}".${advice}`);
  }
  if (names.includes('gpu') && gpus === undefined) throw new UserError('The step gpu needs a model, as in --gpus L4.');
  return STEP_NAMES.filter((name) => names.includes(name) || (name === 'gpu' && gpus !== undefined));
}
