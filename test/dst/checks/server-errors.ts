/**
 * Compares the verdicts on server errors with the requests of the world (world/traffic.ts), of which it knows the node and
 * the cause. Neither the rule of the product nor its record takes part.
 *
 * - A version fails only if its own nodes have failed requests, or if errors of others began just as it did.
 * - It does not fail if it clearly improves on an incident that lasted until it had replaced the former version.
 * - A version that clearly fails requests ends as the deployed one only for a reason of the manual.
 */
import { TAG } from '@synkti/core/cloud/tags';
import type { Spec } from '@synkti/core/spec/spec';
import { MINUTE_MS } from '@synkti/core/units';
import type { Deployment } from '../world/stack.ts';
import type { Request } from '../world/traffic.ts';
import type { World } from '../world/world.ts';
import { runs } from './deployments.ts';
import { Violation } from './violation.ts';

const THRESHOLD = 0.05;

const failed = (requests: readonly Request[]): number => requests.filter(({ cause }) => cause !== null).length;
const shareOf = (requests: readonly Request[]): number => failed(requests) / Math.max(1, requests.length);
const isOf = ({ node }: Request, spec: Spec): boolean => node !== null && runs(node, spec);

export class ErrorChecks {
  /** The share of failed requests in the bake time of the last version that has passed one. */
  #usualShare = 0;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** True if the requests since this time justify a failure. */
  mayFail({ spec }: Deployment, sinceMs: number): boolean {
    if (spec.deployment?.ignoresErrors) return false;
    const servedMs = this.#servedMs(spec, sinceMs);
    const minutes = this.#minutes(servedMs - MINUTE_MS, this.#world.queue.nowMs);
    const own = minutes.flat().filter((one) => isOf(one, spec));
    // One crash touches at most two minutes. Errors in further ones look like those of a version.
    const hit = minutes.filter((requests) => requests.some(({ cause }) => cause === 'node' || cause === 'outage'));
    if (hit.length > 2) return true;
    const hasFlaw = own.filter(({ cause }) => cause === 'version').length > 3;
    if (hasFlaw) return !this.#clearlyImproves(spec, servedMs, own);
    // The load balancer does not say which node has failed a request.
    const others = (requests: readonly Request[]): number => shareOf(requests.filter((one) => !isOf(one, spec)));
    const earlier = others(this.#minutes(servedMs - 2 * MINUTE_MS, servedMs).flat());
    const isShared = this.#world.traffic.sharedMs > servedMs;
    return (
      !isShared &&
      this.#world.traffic.incidents.some(({ fromMs, share }) => fromMs > servedMs - MINUTE_MS && share > earlier)
    );
  }

  /** True if the deployment only brings a machine image, and the requests to the nodes with it justify a failure. */
  mayFailTrial(): boolean {
    const { spec, stack, queue, checks } = this.#world;
    const hasImage = ({ node }: Request): boolean =>
      node?.record.tags[TAG.templateDigest] === spec.launch.templateDigest;
    const own = this.#minutes(stack.writtenMs, queue.nowMs).flat().filter(hasImage);
    return checks.verdicts.isPatch(spec) && own.filter(({ cause }) => cause === 'version').length > 3;
  }

  #clearlyImproves(spec: Spec, servedMs: number, own: readonly Request[]): boolean {
    const before = this.#minutes(servedMs - 3 * MINUTE_MS, servedMs).flat();
    const isLower = failed(before) >= 30 && own.length >= 100 && shareOf(own) < shareOf(before) / 2;
    return (
      isLower &&
      !this.#followsFailedVersion(spec, servedMs - 5 * MINUTE_MS) &&
      this.#othersKeptFailing(spec, servedMs, own, 1)
    );
  }

  /** @param bakedMs since when only this version has served */
  onBaked({ spec, startedMs }: Deployment, bakedMs: number): void {
    const { queue, setup, traffic, cloud } = this.#world;
    if (spec.deployment?.errorAlarms === undefined) return;
    const usualShare = this.#usualShare;
    this.#usualShare = shareOf(this.#minutes(queue.nowMs - (spec.deployment.bakeTimeMs ?? 0), queue.nowMs).flat());
    const fromMs = Math.max(bakedMs + MINUTE_MS, queue.nowMs - (spec.deployment.bakeTimeMs ?? 0));
    const visible = this.#minutes(fromMs, queue.nowMs - Math.max(setup.metricsDelayMs, 2 * MINUTE_MS) - MINUTE_MS);
    const flawed = (requests: readonly Request[]): number => requests.filter(({ cause }) => cause === 'version').length;
    const bad = visible.filter((requests) => flawed(requests) > 2 * THRESHOLD * requests.length);
    const all = visible.flat();
    const isClear = bad.length >= 4 && flawed(all) >= (shareOf(all) > 0.9 ? 5 : 20) && shareOf(all) > 3 * THRESHOLD;
    if (!isClear || spec.deployment.ignoresErrors || cloud.outages.has('cloudwatch') || traffic.sharedMs > fromMs)
      return;
    const servedMs = this.#servedMs(spec, startedMs);
    const before = this.#minutes(servedMs - 10 * MINUTE_MS, servedMs).filter((requests) => requests.length > 0);
    const improves =
      before.some((_, index) => shareOf(before.slice(index).flat()) > shareOf(all)) &&
      !this.#followsFailedVersion(spec, startedMs - MINUTE_MS) &&
      this.#othersKeptFailing(spec, servedMs, all, 0.1);
    if (improves || (usualShare < 0.5 && shareOf(all) < 1.5 * usualShare)) return;
    throw new Violation(
      'No harm',
      `a deployment succeeds although it fails requests (${failed(all)} of ${all.length})`,
    );
  }

  /** False if the other versions have had whole minutes, with many requests, in which they failed less than this part of its share. */
  #othersKeptFailing(spec: Spec, servedMs: number, own: readonly Request[], part: number): boolean {
    const minutes = this.#minutes(servedMs - 2 * MINUTE_MS, this.#world.queue.nowMs);
    const others = minutes.map((requests) => requests.filter((one) => !isOf(one, spec)));
    const better = others.filter((requests) => requests.length >= 100 && shareOf(requests) < part * shareOf(own));
    return better.length < (part === 1 ? 1 : 2);
  }

  /** True if a version whose deployment has failed, or was undone, served after this time. */
  #followsFailedVersion(spec: Spec, sinceMs: number): boolean {
    const { rejectedNodes } = this.#world.checks.verdicts;
    return [...rejectedNodes].some((node) => !runs(node, spec) && (node.lastServedMs ?? 0) > sinceMs);
  }

  #servedMs(spec: Spec, sinceMs: number): number {
    const { nodes, queue } = this.#world;
    const own = [...nodes.values()].filter((node) => runs(node, spec) && (node.lastServedMs ?? 0) >= sinceMs);
    return Math.max(sinceMs, Math.min(queue.nowMs, ...own.map(({ firstServedMs }) => firstServedMs ?? queue.nowMs)));
  }

  /** The whole minutes of this time. */
  #minutes(fromMs: number, untilMs: number): Request[][] {
    const first = Math.max(0, Math.ceil(fromMs / MINUTE_MS));
    const length = Math.floor(untilMs / MINUTE_MS) - first;
    return Array.from({ length }, (_, index) => this.#world.traffic.minutes[first + index] ?? []);
  }
}
