/** Reads what a node can do: see core/tasks/queue/nodes/abilities.ts. */
import { type Ability, abilitiesKey, hasAbility } from '@synkti/core/tasks/queue/nodes/abilities';
import { etagOf, type QueueStore } from './store.ts';

export async function nodeCan(store: QueueStore, instanceId: string, ability: Ability): Promise<boolean> {
  const key = abilitiesKey(instanceId);
  return (await etagOf(store, key)) !== null && hasAbility((await store.get(key))?.body ?? '', ability);
}
