/** What `synkti submit` prints about the tasks that continue others. */

import { wrap } from '@synkti/client/terminal';
import { differenceLines } from '@synkti/core/tasks/continuation/differences';
import { START } from '@synkti/core/tasks/queue/files/run-layout';
import { countText } from '@synkti/core/text/format';
import type { Comparison } from '@synkti/jobs/continue';

/** The tasks of a file mostly have the same differences, which are printed once. */
const MAX_BLOCKS = 5;

export function differencesText(comparisons: readonly Comparison[] = [], isWhole = false): string {
  const blocks = new Map<string, string[]>();
  for (const { name, differences } of comparisons) {
    // The notes on an array name its members already.
    const lines = differenceLines(
      differences.filter(({ kind }) => kind !== 'member'),
      isWhole,
    );
    const block = lines
      .map((line) => line.replaceAll(`bash ${START} `, '').replaceAll(`sh ${START} `, ''))
      .flatMap((line) => wrap(line, 76).map((part, at) => `${at === 0 ? '  ' : '    '}${part}\n`))
      .join('');
    blocks.get(block)?.push(name) ?? blocks.set(block, [name]);
  }
  const texts = [...blocks].map(([block, [name, ...others]]) => {
    const old = others.length === 0 ? name : `${name} and ${others.length} more`;
    return block === ''
      ? `The options and the local files are those of ${old}.\n`
      : `Differences from ${old}:\n${block}`;
  });
  const more = texts.length - MAX_BLOCKS;
  return (
    texts.slice(0, MAX_BLOCKS).join('') +
    (more > 0 ? `... and ${countText(more, 'more list')}, which --json has.\n` : '')
  );
}

/** Returns the key `continued` of the JSON output, or nothing if no task continues another. */
export function continuedJson(comparisons: readonly Comparison[] = []): object {
  const continued = comparisons.map(({ id, name, differences, outdated, newer }) => ({
    id,
    continues: name,
    differences,
    outdated: outdated?.ids ?? [],
    newer: newer.map((one) => one.id),
  }));
  return continued.length === 0 ? {} : { continued };
}
