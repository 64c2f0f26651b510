/** Says if the nodes of a model accept contexts of different lengths. That is no failure, so it is a note, not an issue. */
import { isLeaving, type NodeRow } from './view.ts';

export function contextNotes(rows: readonly NodeRow[]): string[] {
  const reports = rows.flatMap((row) => {
    const { context, instanceType } = row.node;
    return context == null || isLeaving(row) ? [] : { ...context, instanceType, isOld: row.old === true };
  });
  return [...new Set(reports.map(({ workload }) => workload))].flatMap((workload) => {
    // An update may be about to make the nodes equal, so the old ones count only while there are no others.
    const all = reports.filter((one) => one.workload === workload);
    const own = all.every(({ isOld }) => isOld) ? all : all.filter(({ isOld }) => !isOld);
    const lengths = [...new Set(own.map(({ tokens }) => tokens))].sort((a, b) => a - b);
    if (lengths.length < 2) return [];
    const places = lengths.map((length) => {
      const types = new Set(own.filter(({ tokens }) => tokens === length).map(({ instanceType }) => instanceType));
      return `${length} tokens on ${[...types].sort().join(' and ')}`;
    });
    return `The nodes of ${workload} have different context lengths: ${places.join(', ')}. A long request fits only some of them. To make them equal, add --max-model-len=${lengths[0]} to the args of the workload.`;
  });
}
