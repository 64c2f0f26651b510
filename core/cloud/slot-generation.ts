/**
 * Identifies a node by its place in the cluster. A cluster of N nodes has N slots, and each node that fills a slot is
 * one generation of it. Generation 17 of slot 3 is always replaced by generation 18 of slot 3, so all callers can name
 * the same replacement without talking to each other.
 */
export interface SlotGeneration {
  /** The slot's number, from 0 to N-1. */
  readonly slot: number;
  /** Starts at 1 and increases with each replacement in the slot. */
  readonly generation: number;
}

/** A slot generation and the launch attempt that filled it. */
export interface SlotLaunch extends SlotGeneration {
  /** Starts at 0 in each generation. launch.ts defines the sequence of attempts. */
  readonly attempt: number;
}

/** Returns a label such as `3.17`, for logs, object keys, and map keys. */
export const slotLabel = (slotGeneration: SlotGeneration): string =>
  `${slotGeneration.slot}.${slotGeneration.generation}`;

export const nextGeneration = (slotGeneration: SlotGeneration): SlotGeneration => ({
  slot: slotGeneration.slot,
  generation: slotGeneration.generation + 1,
});

export const isSameGeneration = (a: SlotGeneration, b: SlotGeneration): boolean =>
  a.slot === b.slot && a.generation === b.generation;
