/**
 * Agents alone make a service whole again soon after losses and brief shortages. One short bound covers all that is left to
 * do, apart from voluntary replacements.
 */
import { isCurrent } from '@synkti/core/spec/revision';
import { MINUTE_MS } from '@synkti/core/units';
import { names } from '../world/node.ts';
import type { World } from '../world/world.ts';
import type { Concern, Situation } from './concern.ts';
import { serviceConcerns } from './service-concerns.ts';
import { isPausedNow } from './supply.ts';

/** For all nodes together. A handover needs a launch and a drain, and only the first one needs a proof. */
const UPDATE_MS = 20 * MINUTE_MS;

export function* healingConcerns(situation: Situation): Iterable<Concern> {
  const { world, bounds, hasOnlyLosses } = situation;
  const { setup, machines, spec } = world;
  const isPlain = setup.maxTasks === 0 && setup.maxNodeAgeMs === undefined && !isPausedNow(world);
  if (setup.functions !== 'requests' || !hasOnlyLosses || !isPlain || machines.length === 0) return;
  if (machines.some(({ controller }) => !isCurrent(controller.revision, spec))) {
    yield { check: 'Progress', text: 'the update does not end', boundMs: bounds.lossMs + UPDATE_MS };
    return;
  }
  const [text = sharedSlot(world)] = [...serviceConcerns(situation)].flatMap((concern) =>
    concern.needsTurn ? [] : concern.text,
  );
  if (text === undefined) return;
  // A singleton waits until EC2 shows that its last holder has ended.
  const boundMs = bounds.lossMs + (text.includes('singleton') ? 2 * MINUTE_MS : 0);
  yield { check: 'Progress', text: 'the cluster does not become whole', detail: text, boundMs };
}

/** The general checks let a standby node stay. */
function sharedSlot({ machines }: World): string | undefined {
  const nodes = machines.map(({ node }) => node);
  const doubled = nodes.filter((node) => nodes.some((other) => other !== node && other.slot === node.slot));
  return doubled.length === 0 ? undefined : `${names(doubled)} share a slot`;
}
