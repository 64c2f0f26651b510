/**
 * What a node can do for the tasks that it runs. During an update and after a rollback, the spec does not tell that, so
 * each node stores a list.
 */
import { HOUR_MS } from '../../../units.ts';
import { LOGS } from '../keys.ts';

export type Ability = 'inspection';

export const abilitiesKey = (instanceId: string): string => `${LOGS}nodes/${instanceId}`;

/** The object expires with the logs, which can be after one day. */
export const RENEW_ABILITIES_MS = 12 * HOUR_MS;

export const writeAbilities = (abilities: readonly Ability[]): string => `${abilities.join('\n')}\n`;

export const hasAbility = (text: string, ability: Ability): boolean => text.split('\n').includes(ability);
