/** The ID of a member of an array is the array's ID, a hyphen, and the index. A single task can have such an ID too. */

export const memberId = (arrayId: string, index: number): string => `${arrayId}-${index}`;

/** Splits an ID that a member of an array could have. Returns null for all other IDs. */
export function splitMemberId(id: string): { readonly array: string; readonly index: number } | null {
  const [, array, index] = /^(.+)-(0|[1-9][0-9]{0,4})$/.exec(id) ?? [];
  return array === undefined ? null : { array, index: Number(index) };
}

/** Returns the array to which a task with this ID could belong, or else the ID itself. */
export const withoutIndex = (id: string): string => splitMemberId(id)?.array ?? id;
