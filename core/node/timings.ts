/** How fast a node reacts to its peers. The presets match those of gossip. All values are in milliseconds. */
const LAN = {
  /**
   * Time from an empty slot to the responder's first check of EC2. A higher value saves calls when nodes come and go
   * quickly.
   */
  vacancySettleMs: 500,
  /** The same for a slot that gossip has never seen with a node, because its first node may still boot. */
  emptySettleMs: 20_000,
  /**
   * Additional delay for each backup responder. A higher value saves calls, but delays the replacement if the responder
   * fails.
   */
  backupResponderMs: 20_000,
  /** Interval between checks of an unresponsive node, or of EC2 if it did not answer. */
  recheckMs: 15_000,
  /** The same during a network partition, after the timeout. A higher value saves calls. */
  partitionRecheckMs: 120_000,
  /**
   * How long a node must reach few members before it reports a partition. A higher value avoids false reports after a
   * boot or the loss of a zone.
   */
  partitionSettleMs: 30_000,
  /** Minimum time between two writes of a tag. A higher value saves calls but delays updates. */
  tagIntervalMs: 60_000,
  /** How long a replacement must be healthy before the old node drains. */
  replacementSettleMs: 20_000,
  /** How long a workload must be unhealthy before it counts as broken. A lower value replaces nodes that only restart. */
  brokenMs: 60_000,
  /** How long a node must be healthy with a new version to prove it. A higher value finds later crashes. */
  provingMs: 60_000,
  /** Interval between two reads of the load balancer's opinion during the proof. */
  proofPollMs: 5_000,
  /** The same afterwards, for a workload that only the load balancer checks. */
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
  /** How often the selected node reads the spec. */
  specPollMs: 60_000,
  /**
   * After this time, searches by tag show a new instance. AWS measured about 10 s, and its own tests allow 60 to 180 s.
   * A higher value delays the deletion of a stack.
   */
  visibleMs: 75_000,
  /** If a new node cannot check EC2, it takes work after this time, because an idle node is useless. */
  startTimeoutMs: 15_000,
  /** How long the number of open tasks counts after a node has read the queue. */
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
    brokenMs: 6_000,
    provingMs: 10_000,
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
