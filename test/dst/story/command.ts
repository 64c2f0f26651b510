import { shuffled } from '@synkti/core/rng';
import type { Rng } from '@synkti/core/time';
import type { Node } from '../world/node.ts';
import { flawIn } from '../world/services.ts';
import { REGION, sizeOf } from '../world/setup.ts';
import type { World } from '../world/world.ts';
import type { Words } from './words.ts';

export interface Call {
  readonly world: World;
  readonly words: Words;
  /** Each line has its own, so that removing a line changes the others as little as possible. */
  readonly rng: Rng;
  /** The node of the moment for which the line has waited. */
  readonly it?: Node | undefined;
  /** The nodes that {@link targets} has chosen. Absent: the command concerns the whole cluster. */
  hit?: readonly Node[];
}

export type Commands = Readonly<Record<string, (call: Call) => void>>;

export function zoneIn(words: Words): string | undefined {
  const letter = words.text('zone');
  return letter === undefined ? undefined : REGION + letter;
}

/** Ends a fault after the time in `for=`. Without that, the fault lasts forever. */
export function endLater(call: Call, end: () => void): void {
  const { world, words } = call;
  const forMs = words.time('for');
  if (forMs === undefined) return;
  world.calmFromMs = Math.max(world.calmFromMs, world.queue.nowMs + forMs);
  world.queue.after(forMs, () => {
    world.note('(a fault or a pause ends)');
    end();
    world.checks.onChange(call.hit);
  });
}

/** Makes the bounds of the checks wait for the end of this fault: see checks/disturbances.ts. */
export function blind({ world, words, hit }: Call): void {
  world.checks.disturbances.blind(words.time('for') ?? 0, hit);
}

/** Keeps the nodes that match all given words. */
export function matching(nodes: readonly Node[], words: Words, it?: Node): Node[] {
  const [slot, zone, type, size] = [words.number('slot'), zoneIn(words), words.text('type'), words.text('size')];
  const [sinceMs, cause] = [words.time('since'), words.text('cause')];
  const tests: Readonly<Record<string, (node: Node) => unknown>> = {
    it: (node) => node === it,
    spot: ({ record }) => record.lifecycle === 'spot',
    'on-demand': ({ record }) => record.lifecycle === 'on-demand',
    serving: ({ machine }) => machine?.isServing,
    draining: ({ machine }) => machine?.isLeaving,
    'with-gpu': ({ record }) => sizeOf(record.instanceType).gpus,
    'with-disk': ({ diskGiB }) => diskGiB,
    staying: ({ isStaying }) => isStaying,
    busy: ({ machine }) => machine?.bridge?.worker.state.tasks.size,
    singleton: ({ machine }) => machine?.services.runs('solo'),
    defective: ({ machine }) => machine?.workloads.some(({ name }) => machine.defectOf(name) !== undefined),
    flawed: ({ machine }) => machine?.workloads.some(flawIn),
    sound: ({ machine }) => machine?.workloads.every(({ name }) => machine.defectOf(name) === undefined),
  };
  const wanted = Object.entries(tests).filter(([name]) => words.has(name));
  return nodes.filter(
    (node) =>
      (slot ?? node.slot) === node.slot &&
      (zone ?? node.record.zone) === node.record.zone &&
      (type ?? node.record.instanceType) === node.record.instanceType &&
      (size === undefined || node.record.instanceType.endsWith(`.${size}`)) &&
      (cause ?? node.cause) === node.cause &&
      node.launchedMs >= (sinceMs ?? 0) &&
      wanted.every(([, test]) => test(node)),
  );
}

/** One random node of those that match, or `count=` of them, or `all`, or all in the `pool` of one. */
export function targets(call: Call): Node[] {
  const { world, words, rng, it } = call;
  const running = world.live.filter(({ failedMs, runningMs }) => failedMs === null && runningMs !== null);
  const found = shuffled(rng, matching(it === undefined ? running : world.live, words, it));
  const [count, isAll, isPool] = [words.number('count') ?? 1, words.has('all'), words.has('pool')];
  const poolOf = (node?: Node): string => `${node?.record.instanceType} ${node?.record.zone}`;
  const chosen = isPool
    ? found.filter((node) => poolOf(node) === poolOf(found[0]))
    : isAll
      ? found
      : found.slice(0, count);
  world.note(`(that is ${chosen.map(({ name }) => name).join(' and ') || 'no node'})`);
  call.hit = chosen;
  for (const node of chosen) node.wasHit = true;
  return chosen;
}
