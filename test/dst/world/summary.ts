import type { Node } from './node.ts';
import type { World } from './world.ts';

/** The state of the cluster, as one line of a timeline. */
export function summaryOf(world: World): string {
  const label = ({ name, record, machine }: Node): string => {
    const size = world.setup.scale === 'tasks' ? `:${record.instanceType}` : '';
    const state = machine?.isLeaving ? '(drains)' : machine?.isServing ? '' : '(down)';
    return `${name}${size}${record.lifecycle === 'spot' ? '' : '$'}${state}`;
  };
  const { open, all } = world.tasks;
  const running = [...open].filter(({ lease }) => lease?.state === 'held').length;
  const tasks = all.size === 0 ? '' : `, ${running} of ${open.size} tasks run`;
  const nodes = world.live.map(label).sort().join(' ');
  return `  ${world.servingSlots} of ${world.slots.size} slots serve${tasks}, version ${world.verdict}: ${nodes}`;
}
