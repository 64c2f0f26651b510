import type { Issue } from '../../../tools/client/view/view.js';
import type { World } from '../world/world.js';
import type { CheckName } from './violation.js';

/** Something that is not as it should be. It becomes a violation if it outlasts its bound. */
export interface Concern {
  readonly check: CheckName;
  /** The concern lasts for as long as this text stays the same. */
  readonly text: string;
  /** Added to the text of the violation. It may change while the concern lasts. */
  readonly detail?: string;
  /** The bound counts anew whenever this changes. */
  readonly progress?: number;
  readonly boundMs: number;
  /** The concern may last while `synkti status` shows such an issue. */
  readonly isExplainedBy?: (issue: Issue) => boolean;
}

/** These issues say that something is missing or in progress, or give general advice. They do not say why it lasts. */
const SYMPTOMS: readonly Issue['kind'][] = [
  ...(['nothing-serves', 'empty-slot', 'leaving', 'draining', 'starting', 'standby', 'duplicates'] as const),
  ...([
    'few-replicas',
    'update',
    'version-on-trial',
    'scale-in',
    'kept-node',
    'unbalanced',
    'avoided-zone',
    'paused',
  ] as const),
  ...(['few-pools', 'largest-pool', 'replicas-pool', 'on-demand', 'spot-quota'] as const),
];

/** These causes can affect any slot. */
const GENERAL_CAUSES: readonly Issue['kind'][] = ['version-failed', 'update-stopped', 'broken-subnet', 'missing-image'];

/** Accepts an issue that names a cause in one of these slots, or in the whole cluster. */
export const namesCauseIn =
  (slots: readonly number[]) =>
  ({ kind, cause, slots: affected }: Issue): boolean =>
    GENERAL_CAUSES.includes(kind) ||
    ((cause !== undefined || !SYMPTOMS.includes(kind)) && affected.some((slot) => slots.includes(slot)));

/** The slots without a serving node. */
export const lackingSlots = ({ slots, live }: World): number[] =>
  [...slots].filter((slot) => !live.some((node) => node.slot === slot && node.machine?.isServing));

/** Accepts the reason why this task waits, or the cause for which a slot that might run it does not serve. */
export const explainsWait =
  (group: string, world: World) =>
  (issue: Issue): boolean => {
    if (issue.reason === undefined) return issue.kind === 'paused' || namesCauseIn(lackingSlots(world))(issue);
    const isCause = !['launching', 'next', 'no-room', 'unknown', 'after', 'array-limit'].includes(issue.reason);
    // An issue lists only the first of its tasks.
    return isCause && new RegExp(`[( ]${group}\\b|\\d+ more\\)`).test(issue.text);
  };
