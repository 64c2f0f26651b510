import { firstOf, stories, type TimelineEvent } from '@synkti/client/checks';
import { parseSize, SIZE_KEY, type SizeRecord } from '@synkti/core/scaling/size';
import { countText } from '@synkti/core/text/format';
import type { EmulatorEvent } from '@synkti/emulator';

export interface ScalingFigures {
  /** The sizes, in order, with their times after the start in ms. */
  readonly sizes: readonly { readonly atMs: number; readonly desired: number }[];
  readonly nodeHours: number;
}

/** Follows the size records that nodes and functions write to S3. */
export class SizeWatch {
  readonly #first: number;
  readonly #records: SizeRecord[] = [];

  /** @param first the number of nodes at the start */
  constructor(first: number) {
    this.#first = first;
  }

  get records(): readonly SizeRecord[] {
    return this.#records;
  }

  get last(): SizeRecord | null {
    return this.#records.at(-1) ?? null;
  }

  /** The records that changed the number of nodes. Others only change the sizes of slots, and repeat the last change. */
  get changes(): readonly SizeRecord[] {
    return this.#records.filter(({ desired, change }, i) => desired !== (this.#records[i - 1]?.desired ?? change.from));
  }

  /** Returns true if the event is a new size record. */
  observe(event: EmulatorEvent): boolean {
    if (event.type !== 'object' || event.change.type !== 'put' || event.change.key !== SIZE_KEY) return false;
    const parsed = parseSize(event.change.text() ?? '');
    if (parsed.ok) this.#records.push(parsed.value);
    return parsed.ok;
  }

  figures(events: readonly TimelineEvent[], startedMs: number, endedMs: number): ScalingFigures | null {
    if (this.#records.length === 0) return null;
    const nodeMs = [...stories({ events }).values()].reduce((sum, story) => {
      const untilMs = firstOf(story, 'ended')?.atMs ?? endedMs;
      return sum + Math.max(0, untilMs - Math.max(startedMs, story.launchedMs));
    }, 0);
    return {
      sizes: [
        { atMs: 0, desired: this.#first },
        ...this.changes.map(({ desired, change }) => ({ atMs: change.atMs - startedMs, desired })),
      ],
      nodeHours: nodeMs / 3_600_000,
    };
  }
}

export function scalingFiguresText({ sizes, nodeHours }: ScalingFigures): string {
  const [first, ...changes] = sizes;
  const steps = changes.map(({ atMs, desired }) => `${desired} after ${(atMs / 1_000).toFixed(1)} s`);
  return `Scaling: ${[countText(first?.desired ?? 0, 'node'), ...steps].join(', ')}; ${nodeHours.toFixed(3)} node-hours`;
}
