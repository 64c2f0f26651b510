/**
 * The requests to `web`, as its load balancer counts them. Each target gets an equal part. One that has stopped working
 * keeps getting its part until the health checks notice, or for as long as no target works.
 */
import type { CallOf, NodeCalls } from '@synkti/core/cloud/calls';
import { TAG } from '@synkti/core/cloud/tags';
import { seededRng } from '@synkti/core/rng';
import { sumOf } from '@synkti/core/sum';
import { type Rng, wallMs } from '@synkti/core/time';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import type { Machine } from './machine.ts';
import type { Node } from './node.ts';
import { flawIn } from './services.ts';
import type { World } from './world.ts';

/** Two failed health checks, and the time until the load balancer acts on them. */
const DETECTION_MS = 15 * SECOND_MS;
const FAILING_SHARES: Readonly<Record<string, number>> = { errors: 0.3, fails: 1, drops: 1 };

/**
 * - version: the node's version has a flaw, or an incident has hit it
 * - node: the node has stopped working, and the load balancer has yet to notice
 * - outage: no target works
 */
export type Cause = 'version' | 'node' | 'outage';

export interface Request {
  /** Null for a target outside the cluster. */
  readonly node: Node | null;
  readonly cause: Cause | null;
  readonly isUnanswered: boolean;
}

export interface Incident {
  readonly share: number;
  readonly fromMs: number;
  untilMs: number | null;
  /** The environments of the versions that it hits, or null for all. */
  readonly versions: ReadonlySet<string> | null;
}

const versionOn = ({ workloads }: Machine): string => JSON.stringify(workloads[0]?.environment);

export class Traffic {
  /** The requests of each minute of the story that have found a target. */
  readonly minutes: Request[][] = [];
  readonly incidents: Incident[] = [];
  /** The digests of the templates on whose machine image `web` fails all requests. */
  readonly failingImages = new Set<string>();
  /** The share of their requests that targets outside the cluster fail, or null if there are none. */
  otherTargetsShare: number | null = null;
  /** The last time at which there were such targets. */
  sharedMs = Number.NEGATIVE_INFINITY;
  readonly #refused: number[] = [];
  readonly #world: World;
  readonly #rng: Rng;
  #due = 0;

  constructor(world: World) {
    this.#world = world;
    this.#rng = seededRng(`${world.setup.seed} traffic`);
  }

  /** It hits the versions of these machines, or with null all. Returns the function that ends it. */
  startIncident(share: number, machines: readonly Machine[] | null): () => void {
    const { queue } = this.#world;
    const versions = machines && new Set(machines.map(versionOn));
    const incident: Incident = { share, fromMs: queue.nowMs, untilMs: null, versions };
    this.incidents.push(incident);
    return () => {
      incident.untilMs = queue.nowMs;
    };
  }

  /** The share of its requests that a working node fails now. */
  failingShareOf(machine: Machine): number {
    const hits = ({ untilMs, versions }: Incident): boolean =>
      untilMs === null && (versions?.has(versionOn(machine)) ?? true);
    const own = this.failingImages.has(machine.node.record.tags[TAG.templateDigest] ?? '')
      ? 1
      : (FAILING_SHARES[flawIn(machine.workloads[0]) ?? ''] ?? 0);
    return Math.max(own, ...this.incidents.filter(hits).map(({ share }) => share));
  }

  everySecond(): void {
    const { setup, spec, live, queue } = this.#world;
    // Other stories do not pay for the counts. A cluster can gain the defaults only if it has no alarms.
    if (!setup.hasWeb || (spec.deployment?.errorAlarms === undefined && spec.deployment?.alarms !== undefined)) return;
    if (this.otherTargetsShare !== null) this.sharedMs = queue.nowMs;
    const minute = Math.floor((queue.nowMs - 1) / MINUTE_MS);
    const targets = live.filter(({ machine }) => machine?.isTarget);
    const isUp = targets.some(({ machine }) => machine?.isServing);
    const chosen = targets.filter(
      ({ lastServedMs }) => !isUp || queue.nowMs - (lastServedMs ?? -DETECTION_MS) < DETECTION_MS,
    );
    for (this.#due += setup.traffic / 60; this.#due >= 1; this.#due--) {
      const request = this.#send(chosen, isUp);
      if (request === null) this.#refused[minute] = (this.#refused[minute] ?? 0) + 1;
      else if (this.minutes[minute] === undefined) this.minutes[minute] = [request];
      else this.minutes[minute].push(request);
    }
  }

  #send(targets: readonly Node[], isUp: boolean): Request | null {
    const random = (): number => this.#rng.next();
    if (this.otherTargetsShare !== null && random() < 0.5)
      return { node: null, cause: random() < this.otherTargetsShare ? 'version' : null, isUnanswered: false };
    const node = targets[Math.floor(random() * targets.length)];
    if (node?.machine == null) return null;
    const { machine } = node;
    if (!machine.isServing) {
      const answers = machine.isRunning && machine.services.serves('web') && machine.illness !== 'hung';
      return { node, cause: isUp ? 'node' : 'outage', isUnanswered: !answers };
    }
    if (random() < this.failingShareOf(machine))
      return { node, cause: 'version', isUnanswered: flawIn(machine.workloads[0]) === 'drops' };
    return { node, cause: null, isUnanswered: false };
  }

  /** True if the node's version has failed most of its requests in one of the minutes that CloudWatch can have shown last. */
  hasFailedMost({ machine }: Node): boolean {
    const { queue, setup } = this.#world;
    const isAlike = ({ node }: Request): boolean =>
      machine !== null && node?.machine != null && versionOn(node.machine) === versionOn(machine);
    const first = Math.floor((queue.nowMs - Math.max(setup.metricsDelayMs, 2 * MINUTE_MS)) / MINUTE_MS) - 4;
    const recent = this.minutes.slice(Math.max(0, first)).map((requests) => requests.filter(isAlike));
    return recent.some((requests) => 2 * requests.filter(({ cause }) => cause !== null).length > requests.length);
  }

  failedSince(sinceMs: number): number {
    const first = Math.floor(sinceMs / MINUTE_MS);
    const failed = this.minutes
      .slice(first)
      .flat()
      .filter(({ cause }) => cause !== null);
    return failed.length + sumOf(this.#refused.slice(first), (count) => count);
  }

  /** CloudWatch has a minute only some time after its end. */
  read({
    alarms,
    targetGroupArns,
    fromMs,
    untilMs,
  }: CallOf<NodeCalls, 'readErrors'>): ReturnType<NodeCalls['readErrors']> {
    const { epochMs, queue, setup } = this.#world;
    const series = alarms.map((name) => {
      const isUnanswered = name === 'unanswered';
      const points = this.minutes.flatMap((requests, minute) => {
        const atMs = wallMs(epochMs + minute * MINUTE_MS);
        if (atMs < fromMs || atMs >= untilMs || (minute + 1) * MINUTE_MS + setup.metricsDelayMs > queue.nowMs)
          return [];
        const errors = sumOf(requests, (one) => Number(one.cause !== null && one.isUnanswered === isUnanswered));
        return { atMs, requests: requests.length, errors };
      });
      return { name, sparedMinutes: isUnanswered ? 2 : 1, points };
    });
    const own = this.#world.live.flatMap(({ id, machine }) => (machine?.isServing ? id : []));
    const all = this.otherTargetsShare === null ? own : [...own, 'i-other'];
    return { series, healthyTargets: targetGroupArns.length > 0 ? all : [] };
  }
}
