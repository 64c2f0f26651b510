import type { Issue } from '../../../tools/client/view/view.js';
import type { CheckName } from './violation.js';

/** Something that is not as it should be. It becomes a violation if it outlasts its bound. */
export interface Concern {
  readonly check: CheckName;
  /** The concern lasts for as long as this text stays the same. */
  readonly text: string;
  /** The bound counts anew whenever this changes. */
  readonly progress?: number;
  readonly boundMs: number;
  /** The concern may last while `synkti status` shows such an issue. */
  readonly isExplainedBy?: (issue: Issue) => boolean;
}

/** These issues say that something is missing or in progress, or give general advice. They do not say why it lasts. */
const SYMPTOMS: readonly string[] = [
  ...['nothing-serves', 'empty-slot', 'leaving', 'starting', 'standby', 'duplicates', 'few-replicas'],
  ...['update', 'version-on-trial', 'scale-in', 'unbalanced', 'avoided-zone', 'paused'],
  ...['few-pools', 'largest-pool', 'replicas-pool', 'on-demand', 'spot-quota'],
];

export const namesCause = ({ kind, cause, reason }: Issue): boolean =>
  reason === undefined && (cause !== undefined || !SYMPTOMS.includes(kind));

export const explainsWait = (issue: Issue): boolean =>
  issue.reason === undefined
    ? issue.kind === 'paused' || namesCause(issue)
    : !['launching', 'next', 'no-room', 'unknown', 'after', 'array-limit'].includes(issue.reason);
