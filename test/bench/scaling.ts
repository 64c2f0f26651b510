/**
 * Makes the tables of docs/figures.md: Synkti's scaling and a model of Auto Scaling's target tracking, on a threefold load
 * and on ten synthetic days. The results do not depend on the machine.
 */
import { headline, resultTable } from '@synkti/cli/test/internals';
import { type SimulateOptions, simulate } from '@synkti/simulator';

const runs: readonly Partial<SimulateOptions>[] = [
  // With this target, the nodes can answer three times their usual load.
  { load: 'spike', utilization: 0.3, policies: ['auto-scaling', 'synkti'] },
  // Each pair has similar response times.
  { load: 'daily', policies: ['auto-scaling-60', 'synkti-80', 'auto-scaling-45', 'synkti-60'] },
];
for (const options of runs) {
  const report = await simulate({ ...options, workload: 'scaling', runs: 10 });
  process.stdout.write(`${headline(report)}\n${resultTable(report)}\n\n`);
}
