/** The tour interrupts a node of the rehearsal, and reveals the steps of that incident one after the other. */
import { SECOND_MS } from '@synkti/core/units';
import type { IncidentCard, TrafficCard } from '../picture.ts';
import { requestAction } from './connection.ts';
import { numberText } from './format.ts';
import { allNodes } from './nodes.ts';
import { parts, serverNowMs } from './state.ts';
import { showToast } from './status.ts';

/** The time that the user gets to read each step. */
const READING_MS = 8_000;

type RequestCounts = Pick<TrafficCard, 'sent' | 'failed'>;

export class Tour {
  readonly #nodeId: string;
  readonly #startedMs = serverNowMs();
  readonly #countsAtStart: RequestCounts;
  /** The number of revealed steps. The result counts as a further step after those of the incident. */
  #revealed = 0;
  /** When the next step may appear, on the browser's monotonic clock. The estimate of the server's clock can jump. */
  #nextStepMs = 0;
  #result: string | null = null;

  private constructor(nodeId: string, countsAtStart: RequestCounts) {
    this.#nodeId = nodeId;
    this.#countsAtStart = countsAtStart;
  }

  /** Interrupts a healthy spot node. If that is not possible, it shows the reason and returns null. */
  static async start(): Promise<Tour | null> {
    const node = allNodes().find(
      ({ card }) => card.condition === 'serving' && card.capacityType === 'spot' && !card.cutOff && !card.hung,
    );
    if (node === undefined) {
      showToast('The tour needs a serving spot node.');
      return null;
    }
    const counts = parts.traffic ?? { sent: 0, failed: 0 };
    const { id } = node.card;
    return (await requestAction({ act: 'interrupt', node: id })) ? new Tour(id, counts) : null;
  }

  /** Returns the incident that the tour caused, or null until the server reports it. */
  findIncident(): IncidentCard | null {
    // The incident can begin shortly before the response to the action arrives.
    const earliestMs = this.#startedMs - SECOND_MS;
    return parts.incidents.find(({ node, atMs }) => node === this.#nodeId && atMs >= earliestMs) ?? null;
  }

  hasRevealed(stepIndex: number): boolean {
    return stepIndex < this.#revealed;
  }

  isFinished(incident: IncidentCard | null): boolean {
    return incident !== null && this.hasRevealed(incident.steps.length);
  }

  /** Reveals the next step if it has happened and the user had time to read the last one. Returns true if it did. */
  advance(incident: IncidentCard): boolean {
    if (performance.now() < this.#nextStepMs || this.isFinished(incident)) return false;
    if (incident.steps[this.#revealed]?.afterMs === null) return false;
    this.#revealed++;
    this.#nextStepMs = performance.now() + READING_MS;
    return true;
  }

  /** Counts the requests since the tour began. The first call fixes the text, so later traffic does not change it. */
  recordResult({ sent, failed }: RequestCounts): string {
    const start = this.#countsAtStart;
    this.#result ??= `${failed - start.failed} of ${numberText(sent - start.sent)} requests failed`;
    return this.#result;
  }
}
