/** The parts of a report that `--verbose` adds. */

import { type Loss, type Report, seconds } from '@synkti/client/checks';
import { wrap } from '@synkti/client/terminal';
import type { CallCount } from '@synkti/emulator';
import Table from 'cli-table3';
import type { RunFigures } from './figures.ts';

/** Wraps a text at 80 columns and indents all lines after the first. */
export const wrapped = (text: string): string => wrap(text, 78).join('\n  ');

const EDGES = ['top', 'bottom', 'left', 'right', 'mid'];
/** Options for a table without borders. */
export const PLAIN_TABLE = {
  style: { head: [], border: [], compact: true, 'padding-left': 0, 'padding-right': 0 },
  chars: {
    ...Object.fromEntries(
      EDGES.flatMap((edge) => [edge, `${edge}-mid`, `${edge}-left`, `${edge}-right`].map((name) => [name, ''])),
    ),
    middle: '  ',
  },
};

export function incidentTable(incidents: readonly Loss[], startedMs: number): string | null {
  if (incidents.length === 0) return 'Incidents: none';
  const table = new Table({
    head: ['SLOT', 'AT', 'NOTICE', 'DETECTED', 'DEREGISTERED', 'DRAINED', 'LAUNCHED', 'SERVING'],
    colAligns: ['left', 'right', 'right', 'right', 'right', 'right', 'right', 'right'],
    ...PLAIN_TABLE,
  });
  for (const i of incidents) {
    const since = (ms: number | null): string => (ms === null ? '-' : ((ms - i.atMs) / 1_000).toFixed(2));
    table.push([
      `${i.slotLaunch.slot}.${i.slotLaunch.generation}`,
      seconds(i.atMs - startedMs),
      i.kind === 'silent' ? 'none' : seconds((i.deadlineMs ?? i.atMs) - i.atMs),
      since(i.detectedMs),
      since(i.deregisteredMs ?? i.outOfServiceMs),
      since(i.drainedMs),
      since(i.replacementRequestedMs),
      since(i.replacementServingMs),
    ]);
  }
  return [
    'Incidents, in seconds after the notice or the failure. LAUNCHED and SERVING are',
    'times of the replacement.',
    table.toString(),
  ].join('\n');
}

export function callsText(calls: readonly CallCount[], who: 'node' | 'function'): string {
  const kinds = new Map<string, { all: number; rejected: number }>();
  for (const { action, principal, code, count } of calls) {
    if (principal !== who) continue;
    const kind = kinds.get(action) ?? { all: 0, rejected: 0 };
    kind.all += count;
    if (code !== 'OK') kind.rejected += count;
    kinds.set(action, kind);
  }
  const list = [...kinds]
    .sort(([, a], [, b]) => b.all - a.all)
    .map(([action, { all, rejected }]) => `${action} ${all}${rejected > 0 ? ` (${rejected} rejected)` : ''}`);
  return wrapped(`AWS calls of the ${who}s: ${list.length === 0 ? 'none' : list.join(', ')}`);
}

export function figuresText(report: Report, figures: RunFigures): string {
  const memory =
    figures.memoryMiB === null
      ? ''
      : `; peak memory: ${figures.memoryMiB} MiB in total, ${figures.agentMemoryMiB ?? '-'} MiB per agent`;
  return wrapped(
    `Duplicate nodes: ${report.duplicates}, leftover resources: ${report.orphans.length}${memory}; ` +
      `pauses of the rehearsal: p99 ${figures.pauseP99Ms} ms, longest ${figures.pauseMaxMs} ms`,
  );
}
