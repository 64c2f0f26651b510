/**
 * Reads what the deployed stacks declare about the account: its routes, shared subnets, keys, and organization policies.
 * These resources have no state of their own, so an update or a deletion of their stack takes effect at once.
 */
import type { Standing } from './cloudformation/hooks.ts';
import { isList, type Json } from './json.ts';

/** The existing resources of each stack, by its ID. */
export type Declared = Map<string, () => readonly Standing[]>;

export const declaredOfType = (declared: Declared, type: string): Standing[] =>
  [...declared.values()].flatMap((resources) => resources().filter((one) => one.type === type));

export const includesText = (list: Json | undefined, text: string): boolean => isList(list) && list.includes(text);
