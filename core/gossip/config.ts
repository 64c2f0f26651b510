/**
 * The constants of gossip, for a VPC. They follow `DefaultLANConfig` of HashiCorp memberlist (config.go). Comments explain
 * the differences. core/test/gossip/budget.long.test.ts checks the idle cost and the detection times.
 */
const LAN = {
  /** Time between probes. A higher value sends fewer datagrams but delays detection. */
  probeIntervalMs: 1_000,
  /**
   * With fewer live members than this, the probe interval shrinks in proportion, at most by half. So a few nodes detect
   * a failed member as reliably as many do. A higher value speeds up detection in small clusters, but sends more
   * datagrams there.
   */
  fullRateMembers: 20,
  /**
   * A direct probe waits this long for its ack. Then helpers probe the member. A higher value causes fewer indirect
   * probes on a slow network.
   */
  probeTimeoutMs: 500,
  /**
   * The whole probe, direct and indirect, fails after this. It must be at least 1.8 x `probeTimeoutMs`, or nacks arrive
   * too late.
   */
  probeDeadlineMs: 1_000,
  /**
   * Number of helpers after a failed direct probe. A higher value avoids false suspicions under packet loss, but sends
   * more datagrams.
   */
  indirectProbes: 3,
  /** Time between datagrams with updates. A higher value delays updates but fills the datagrams better. */
  gossipIntervalMs: 200,
  /**
   * Number of members that get each datagram with updates. A higher value spreads updates faster, but sends more
   * datagrams.
   */
  gossipFanout: 3,
  /**
   * A node sends each update `retransmitMult x ceil(log10(n + 1))` times. A higher value is more reliable under packet
   * loss, but sends more bytes.
   */
  retransmitMult: 4,
  /**
   * Maximum number of queued updates. If the queue is full, the update that was sent most often is dropped. A higher
   * value uses more memory but helps if many members change.
   */
  queueMax: 4_096,
  /**
   * Factor of the shortest suspicion: `suspicionMult x max(1, log10 n) x probeIntervalMs`. A higher value delays
   * detection but avoids false failures.
   */
  suspicionMult: 4,
  /** The longest suspicion is the shortest one times this. 1 disables Lifeguard's dynamic suspicion. */
  suspicionMaxMult: 6,
  /**
   * Number of independent confirmations that reduce a suspicion to its shortest time. A higher value delays detection
   * but avoids false failures.
   */
  suspicionConfirmations: 2,
  /**
   * About this many members immediately probe a newly suspected member. So the member learns of the suspicion directly,
   * and a real failure is confirmed soon. A higher value confirms failures faster, but sends more pings per suspicion.
   */
  confirmingProbes: 10,
  /** Maximum factor for the probe times of a node that is slow itself; 1 disables it. */
  awarenessMax: 8,
  /**
   * Time between full state exchanges in a cluster of up to 32 members. Larger clusters use `1 + ceil(log2(n / 32))`
   * times this.
   */
  exchangeIntervalMs: 30_000,
  /** Time between attempts to reach a dead member, with the probability dead / live. So network partitions heal. */
  reconnectIntervalMs: 15_000,
  /**
   * How long a node remembers dead and departed members, so that old updates cannot restore them. memberlist uses 30 s.
   * But nodes accept datagrams for up to 120 s (keyring.ts), so they must remember members for longer.
   */
  tombstoneMs: 600_000,
  /** Maximum number of remembered dead and departed members. The oldest are forgotten first. */
  tombstoneMax: 4_096,
  /** First pause before a seed without an answer is contacted again. It doubles up to 32 times this. */
  joinRetryMs: 1_000,
};

export type GossipConfig = Readonly<Record<keyof typeof LAN, number>>;

/**
 * For rehearsals with a dozen processes on two cores. It is four times as fast. But a suspicion lasts 7 probe intervals
 * instead of 4, because a starting process can block another one for half a second.
 */
const local: GossipConfig = {
  ...LAN,
  probeIntervalMs: 250,
  probeTimeoutMs: 150,
  probeDeadlineMs: 300,
  gossipIntervalMs: 50,
  suspicionMult: 7,
  exchangeIntervalMs: 6_000,
  reconnectIntervalMs: 3_000,
  joinRetryMs: 250,
};

export const GOSSIP_PRESETS: Readonly<Record<'lan' | 'local', GossipConfig>> = { lan: LAN, local };

/** How often an update is sent: `mult x ceil(log10(n + 1))` (memberlist util.go, retransmitLimit). */
export function retransmitLimit(config: GossipConfig, liveCount: number): number {
  return config.retransmitMult * Math.ceil(Math.log10(liveCount + 1));
}

/** Time between the starts of probes; see {@link GossipConfig.fullRateMembers}. */
export function probeIntervalMs(config: GossipConfig, liveCount: number): number {
  const share = Math.min(1, Math.max(0.5, liveCount / config.fullRateMembers));
  return Math.round(config.probeIntervalMs * share);
}

/** Time between full exchanges (memberlist util.go, pushPullScale). */
export function exchangeIntervalMs(config: GossipConfig, liveCount: number): number {
  const scale = liveCount <= 32 ? 1 : 1 + Math.ceil(Math.log2(liveCount / 32));
  return config.exchangeIntervalMs * scale;
}
