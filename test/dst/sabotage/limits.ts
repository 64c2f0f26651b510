/** Sabotages of what keeps the bill of a failing cluster low, without harming one that works. */
import type { Sabotage } from './sabotage.js';

export const LIMIT_SABOTAGES: readonly Sabotage[] = [
  {
    name: 'the reconciler never ends a stopped instance',
    breaks: 'design/failover.md: the reconciler terminates broken and surplus nodes',
    file: 'core/fallback/terminations.ts',
    from: "!isSlotDesired || working.length > 0 ? 'stopped' : null",
    to: 'null',
    hint: /interrupt stops/,
  },
  {
    name: 'the reconciler ends all unhealthy nodes at once',
    breaks: 'design/failover.md: missing tags and failed status checks end at most a quarter of the cluster per run',
    file: 'core/fallback/terminations.ts',
    from: 'unhealthy.slice(0, maxUnhealthy).map(withSubstitutes)',
    to: 'unhealthy',
    hint: /no new (node becomes healthy|worker starts)/,
  },
  {
    name: 'a failed task is retried without a pause',
    breaks: 'execution-reference.md: a failed task is retried with exponential backoff',
    file: 'core/tasks/worker/queue/observed.ts',
    from: 'lease.failures + countConsecutiveLosses(lease)',
    to: 'countConsecutiveLosses(lease)',
    hint: /fails again and again/,
  },
  {
    name: 'launches have no limit',
    breaks: 'scaling.md: no launch brings the cluster above twice its size',
    file: 'core/slots/launch-limit.ts',
    from: 'LIMIT_FACTOR = 2',
    to: 'LIMIT_FACTOR = 3',
    hint: /warned during a scale-in/,
  },
  {
    name: 'the launch limit ignores vCPUs',
    breaks: 'scaling.md: no launch brings the cluster above twice its vCPUs',
    file: 'core/slots/launch-limit.ts',
    from: 'room.nodes >= 0 && room.vCpus >= 0',
    to: 'room.nodes >= 0',
    hint: /scale vcpus=/,
  },
  {
    name: 'launches at the same time do not count each other',
    breaks: 'scaling.md: no launch brings the cluster above twice its size',
    file: 'core/slots/launch-limit.ts',
    from: 'return !isClaimed && !isUnlisted(record?.launched, nodes, wallMs);',
    to: 'return true;',
    hint: /warned during a scale-in/,
  },
  {
    name: 'a slot launches beside its failed node',
    breaks: 'design/failover.md: a slot launches its next node when the failed one is gone',
    file: 'core/slots/failed-attempts.ts',
    from: 'if (!isLeaving(node)) return isStuckInBoot',
    to: 'if (!isLeaving(node)) return false && isStuckInBoot',
    hint: /no new node becomes healthy/,
  },
  {
    name: 'nobody hears of a node that cannot be terminated',
    breaks: 'events.md: OperatorActionRequired reports a termination that EC2 refuses',
    file: 'core/fallback/cluster-events.ts',
    from: 'if (refusals.length === 0) return [];',
    to: 'return [];',
    hint: /cannot be terminated/,
  },
];
