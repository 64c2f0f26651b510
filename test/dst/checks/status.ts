/** `synkti status` blames only what has happened, and names each node that has fallen ill. */

import type { Issue } from '@synkti/client/view';
import { MINUTE_MS } from '@synkti/core/units';
import type { Node } from '../world/node.ts';
import type { World } from '../world/world.ts';
import { causeIf, ILLNESSES, listedNodes } from './causes.ts';
import type { Concern, Situation } from './concern.ts';
import { runs } from './deployments.ts';
import { Violation } from './violation.ts';

export function checkClaims(world: World, issues: readonly Issue[]): void {
  const lie = issues.find((issue) => !isTrue(issue, world, issues));
  if (lie !== undefined) throw new Violation('No silence', `the status reports a false ${lie.kind} (${lie.text})`);
}

function isTrue({ kind, text, nodes }: Issue, world: World, issues: readonly Issue[]): boolean {
  const { checks, spec } = world;
  switch (kind) {
    case 'broken-zone': {
      // EC2 can show the tag of a healthy node only after its boot timeout.
      const seenMs = world.queue.nowMs - world.setup.describeLagMs;
      const looksStuck = ({ id, launchedMs, taggedMs }: Node): boolean =>
        text.includes(id) && (taggedMs ?? 0) > seenMs && world.queue.nowMs - launchedMs > spec.policy.bootTimeoutMs;
      if (world.live.some(looksStuck)) return true;
      // One node that has served and fallen ill says nothing about its zone.
      const harmed = listedNodes(world).filter((node) => text.includes(node.record.zone) && checks.wasHarmed(node));
      return (
        harmed.length > 1 || harmed.some(({ hasBeenWell }) => !hasBeenWell) || checks.disturbances.lastBlindMs >= 0
      );
    }
    case 'replacement-refused':
      return (
        spec.launch.onDemandAfter === null ||
        checks.launches.hasRefusedOnDemand ||
        !/has no capacity(?! for a spot node)/.test(text)
      );
    case 'shared-failure':
      // Task workers also fail their checks if their calls get lost.
      if (world.setup.maxTasks > 0 && checks.disturbances.lastBlindMs >= 0) return true;
      return [...world.nodes.values()].filter(({ lastIllMs }) => lastIllMs !== null).length > 1;
    case 'update-stopped':
      // After a rollback, the former version is the rejected one.
      return (
        !checks.rollouts.isRollingBack ||
        !/To return to the former/.test(text) ||
        nodes.every((id) => runs(world.nodes.get(id) as Node, spec))
      );
    case 'ignored-alarm': {
      const sinceMs = Math.min(world.queue.nowMs, ...world.live.map(({ launchedMs }) => launchedMs));
      const isRecent = (ms: number): boolean => world.queue.nowMs - ms < 3 * MINUTE_MS;
      if (world.machines.length === 0 || isRecent(Math.max(sinceMs, checks.disturbances.lastBlindMs))) return true;
      return world.alarms.firings.some(
        ({ name, untilMs }) => text.includes(name) && (untilMs === null || isRecent(untilMs)),
      );
    }
    case 'stuck-boot': {
      // The manual gives the reconciler 25 minutes to terminate a failed node.
      const limitMs = spec.policy.bootTimeoutMs + 30 * MINUTE_MS;
      const isKept = (node?: Node): boolean =>
        node?.hasRunTask === true && node.endedMs === null && world.queue.nowMs - node.launchedMs > limitMs;
      return !/After \S+, the cluster replaces it/.test(text) || !nodes.some((id) => isKept(world.nodes.get(id)));
    }
    case 'probation':
      return !world.live.some((node) => nodes.includes(node.id) && checks.zoneShare.isProbationOver(node));
    case 'zone-share':
      return !issues.some((other) => other.kind === 'spot-quota' && other.nodes.some((id) => nodes.includes(id)));
    case 'crash-loop':
    case 'repair':
      return nodes.every((id) => world.nodes.get(id)?.lastIllMs != null || checks.disturbances.lastBlindMs >= 0);
    default:
      return true;
  }
}

export function* illnessConcerns({ world, bounds }: Situation): Iterable<Concern> {
  for (const node of world.live) {
    // A replica that hangs in its start is only starting until the boot timeout.
    const isIll = node.isIll && (node.machine?.isSick === true || world.cutOff.has(node.id));
    if (!isIll || !node.isStaying || !node.hasBeenWell || !node.machine?.isRunning) continue;
    const isNamedBy = ({ kind, nodes }: Issue): boolean => ILLNESSES.includes(kind) && nodes.includes(node.id);
    const text = `${node.name} is ill`;
    yield { check: 'No silence', text, boundMs: bounds.reportMs, causes: causeIf(true, text, isNamedBy) };
  }
}
