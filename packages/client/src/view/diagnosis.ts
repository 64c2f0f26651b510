/** Condenses the issues of a cluster for people: nodes with the same problem share one text, which names one command. */
import { several } from '@synkti/core/text/format';
import { type Issue, LEVELS, type Level } from './view.ts';

export interface Diagnosis {
  readonly level: Level;
  /** What is wrong, in sentences. */
  readonly text: string;
  /** The command that shows why, or null if the text says all that is known. */
  readonly command: string | null;
}

/** Returns the most severe problems first. */
export function diagnose(issues: readonly Issue[]): Diagnosis[] {
  const isOutage = issues.some(({ kind }) => kind === 'nothing-serves');
  // Slots with the same causes form a group. An issue without a cause stays alone.
  const groups = new Map<string | Issue, Issue[]>();
  for (const issue of issues) {
    const key = issue.cause === undefined ? issue : keyOf(causesAt(issue, issues));
    groups.set(key, [...(groups.get(key) ?? []), issue]);
  }
  const found = [...groups].map(([key, group]): Diagnosis => {
    if (typeof key !== 'string') return { level: key.level, text: key.text, command: key.command ?? null };
    // While nothing serves, even a node that still starts is part of the outage.
    const level = LEVELS.find((one) => isOutage || group.some((issue) => issue.level === one)) ?? 'down';
    const causes = group.slice(0, 1).flatMap((issue) => causesAt(issue, issues));
    return { level, text: `${placesText(group)}: ${causesText(causes)}`, command: causes[0]?.command ?? null };
  });
  return found.sort((a, b) => LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level));
}

export const diagnosisText = ({ text, command }: Diagnosis): string =>
  command === null ? text : `${text} To see why, run: ${command}`;

/** Returns the issues that explain the node or the empty slot of this one. */
function causesAt({ slots, nodes }: Issue, issues: readonly Issue[]): Issue[] {
  const here = issues.filter(
    (one) => one.cause !== undefined && one.slots[0] === slots[0] && one.nodes[0] === nodes[0],
  );
  // A workload that keeps exiting fails its health checks, which adds nothing.
  const isCrashing = here.some(({ kind }) => kind === 'crash-loop');
  return here.filter(({ kind }) => !isCrashing || (kind !== 'unhealthy' && kind !== 'starting'));
}

const causesText = (issues: readonly Issue[]): string => issues.map(({ cause }) => cause).join(' ');

const keyOf = (issues: readonly Issue[]): string => issues.map(({ cause, causeKey }) => causeKey ?? cause).join(' ');

function placesText(group: readonly Issue[]): string {
  const slots = [...new Set(group.flatMap(({ slots }) => slots))].sort((a, b) => a - b);
  const nodes = [...new Set(group.flatMap(({ nodes }) => nodes))];
  if (slots.length === 0) return several(nodes);
  if (slots.length > 1) return `Slots ${several(slots.map(String), 8)}`;
  return nodes.length === 0 ? `Slot ${slots[0]}` : `Slot ${slots[0]} (${several(nodes)})`;
}
