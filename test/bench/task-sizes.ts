/** Plays recorded workloads on the tutorial's cluster in the simulation. The results do not depend on the machine. */
import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { parseArgs } from 'node:util';
import { boundOf } from './workloads/bill.js';
import { playWorkload, type Result } from './workloads/play.js';
import { dollars, summarize, tableOf } from './workloads/report.js';
import { parseTrace } from './workloads/trace.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    trace: { type: 'string', multiple: true, default: [] },
    seeds: { type: 'string', default: '5' },
    from: { type: 'string', default: '1' },
    cluster: { type: 'string', default: '' },
    alone: { type: 'boolean', default: false },
    show: { type: 'boolean', default: false },
  },
});
const say = (text: string): boolean => process.stdout.write(`${text}\n`);

for (const file of [...values.trace, ...positionals]) {
  const tasks = parseTrace(readFileSync(file, 'utf8'), file);
  const results: Result[] = [];
  for (let i = 0; i < Number(values.seeds); i++) {
    const seed = Number(values.from) + i;
    results.push(await playWorkload(tasks, { seed, words: values.cluster, ...(values.show && { show: say }) }));
  }
  say(`\n${basename(file)}: ${tasks.length} tasks, bound ${dollars(boundOf(tasks))}`);
  say(tableOf(boundOf(tasks), new Map([['this code', summarize(results)]])).join('\n'));
}
