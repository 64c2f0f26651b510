/**
 * The delays and intervals of a node, in milliseconds. There is one set for each gossip preset: `lan` for deployments,
 * and the faster `local` for rehearsals and tests.
 */
import type { Spec } from '../spec/spec.ts';

const LAN = {
  /**
   * How long a slot must be empty before its responder checks EC2. A higher value saves calls when nodes come and go
   * quickly.
   */
  vacancySettleMs: 500,
  /** The same delay for a slot that gossip has never seen occupied. Its first node may still be booting. */
  emptySettleMs: 20_000,
  /**
   * The additional delay for each backup responder. A higher value saves calls, but delays the replacement if the
   * responder fails.
   */
  backupResponderMs: 20_000,
  /** The interval between checks of an unresponsive node, and between retries of reads that failed. */
  recheckMs: 15_000,
  /** The same interval once a network partition has outlasted the timeout. A higher value saves calls. */
  partitionRecheckMs: 120_000,
  /**
   * How long a node must reach few members before it reports a partition. A higher value avoids false reports after a
   * boot or the loss of a zone.
   */
  partitionSettleMs: 30_000,
  /** The minimum time between two writes of a tag. A higher value saves calls but delays updates. */
  tagIntervalMs: 60_000,
  /** How long a replacement must be healthy before the old node drains. */
  replacementSettleMs: 20_000,
  /** The same for a Spot node that follows a working On-Demand node, if the zones have shares: see drain/probation.ts. */
  probationMs: 900_000,
  /** The first pause before another replacement, after one could not reach a package index. It doubles four times. */
  indexRetryMs: 120_000,
  /** How long a workload must be unhealthy before it counts as broken. A lower value replaces restarting nodes. */
  brokenMs: 60_000,
  /** How long a node must be healthy with a new version to prove it. A higher value catches later crashes. */
  provingMs: 60_000,
  /** The period of the metrics on server errors, which the rules call a minute. Only the emulator has shorter ones. */
  metricPeriodMs: 60_000,
  /** The interval between reads of a target's health during a proof. A wanted lock is polled at the same rate. */
  proofPollMs: 5_000,
  /** The interval between reads of a target's health afterwards, for a workload that only the load balancer checks. */
  targetPollMs: 30_000,
  /** How long a workload must be unhealthy before it is restarted. A lower value also restarts overloaded ones. */
  restartAfterMs: 90_000,
  /** The longest time between SIGTERM and SIGKILL in a restart. A hung program ignores SIGTERM. */
  restartStopMs: 20_000,
  /**
   * How long the replica layout must stay the same before a node acts on it. After an interruption notice, the node
   * does not wait.
   */
  replicaSettleMs: 5_000,
  /** How often the polling node reads the spec, the size record, and the release record. */
  specPollMs: 60_000,
  /**
   * How long a new instance may take to appear in searches by tag. AWS measured about 10 s, and its own tests allow 60
   * to 180 s. A higher value delays the deletion of a stack.
   */
  visibleMs: 75_000,
  /** If a new node cannot check EC2, it starts its workloads after this time, because an idle node is useless. */
  startTimeoutMs: 15_000,
  /** How long the number of open tasks stays valid after a node has read the queue. */
  queueKnownMs: 90_000,
  /**
   * After its launches, a deployment waits this long for nodes that EC2 ends immediately. A higher value delays
   * deployments.
   */
  launchSettleMs: 20_000,
};

export type NodeTimings = Readonly<Record<keyof typeof LAN, number>>;

export const NODE_TIMINGS: Readonly<Record<'lan' | 'local', NodeTimings>> = {
  lan: LAN,
  local: {
    vacancySettleMs: 200,
    emptySettleMs: 5_000,
    backupResponderMs: 5_000,
    recheckMs: 2_000,
    partitionRecheckMs: 10_000,
    partitionSettleMs: 3_000,
    tagIntervalMs: 5_000,
    replacementSettleMs: 2_000,
    probationMs: 15_000,
    indexRetryMs: 10_000,
    brokenMs: 6_000,
    provingMs: 10_000,
    metricPeriodMs: 5_000,
    proofPollMs: 1_000,
    targetPollMs: 3_000,
    restartAfterMs: 5_000,
    restartStopMs: 2_000,
    replicaSettleMs: 1_000,
    specPollMs: 5_000,
    visibleMs: 7_500,
    startTimeoutMs: 5_000,
    queueKnownMs: 10_000,
    launchSettleMs: 1_000,
  },
};

/**
 * Returns the timings of a cluster's nodes. In a rehearsal, the wait for a replacement follows the pace, because it must
 * outlast the first health checks of the load balancer, and end before the notice does.
 */
export function nodeTimings({ preset, pacePercent }: Spec['gossip']): NodeTimings {
  if (pacePercent === undefined) return NODE_TIMINGS[preset];
  return { ...NODE_TIMINGS[preset], replacementSettleMs: (LAN.replacementSettleMs * pacePercent) / 100 };
}
