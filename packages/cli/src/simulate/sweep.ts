import { basename, join } from 'node:path';
import { packagePath, readText, writeWhole } from '@synkti/client/terminal';
import { countText } from '@synkti/core/text/format';
import { shellWord } from '@synkti/core/text/split-command';
import { parseGrid, sweep } from '@synkti/simulator';
import { csvParts, heatMapHtml, jsonParts, scenariosOf, sweepConclusionOf, sweepIds } from '@synkti/simulator/report';
import type { Command } from 'commander';
import { stoppable } from '../signals.ts';
import { writeOut } from '../terminal.ts';
import { conclusionText } from './conclusion.ts';
import { type Flags, jobsFrom } from './flags.ts';
import { progressBar } from './progress.ts';
import { userErrors } from './simulate.ts';
import { openSweep } from './sweep-folder.ts';

const examples = (): string => `
Examples:
  # 243 scenarios: model size, network, volatility, context, quantization.
  synkti sweep ${shellWord(packagePath('examples/grid.json'))}
  # After Ctrl-C, run the same command to continue.
  synkti sweep grid.json --output out --jobs 2

Exit codes: 0 success; 2 invalid grid or arguments; 130 canceled (Ctrl-C).`;

/** `synkti sweep`: simulates every combination of a grid. */
export function register(program: Command): void {
  program
    .command('sweep')
    .description(
      'Simulates the cost of every combination of a grid, on all cores. To continue a canceled sweep, run the command again. To run your own program with each combination of its parameters, use "synkti submit --each".',
    )
    .argument('<grid>', 'JSON file: {"base": {...}, "axes": [{"name", "values": [{"label", "set": {...}}]}]}.')
    .option('--output <folder>', 'Directory for results.json, results.csv, heat-map.html, and the progress.', 'sweep')
    .option('--jobs <n>', 'Number of worker threads (default: one per core).')
    .option('--json', 'Print JSON instead of text, in the format of results.json.')
    .addHelpText('after', examples)
    .action((file: string, flags: Flags) => userErrors(() => run(file, flags)));
}

async function run(file: string, flags: Flags): Promise<void> {
  const grid = parseGrid(readText(file, 'grid'), basename(file));
  const count = scenariosOf(grid).length;
  const folder = String(flags.output);
  const jobs = jobsFrom(flags);
  const store = openSweep(folder, sweepIds(grid));
  if (store.done.size > 0 && flags.json !== true)
    writeOut(`${store.done.size} of ${countText(count, 'scenario is', 'scenarios are')} already complete\n`);
  const bar = progressBar('scenarios');
  const results = await stoppable((signal) => sweep(grid, store, { jobs, onProgress: bar.update, signal })).finally(
    bar.end,
  );
  writeWhole(join(folder, 'results.json'), jsonParts(grid, results), '--output');
  writeWhole(join(folder, 'results.csv'), csvParts(grid, results), '--output');
  writeWhole(join(folder, 'heat-map.html'), heatMapHtml(grid, results, count), '--output');
  const summary = `${results.length} of ${countText(count, 'scenario')} in ${folder}: results.json, results.csv, heat-map.html\n`;
  for (const part of flags.json === true
    ? jsonParts(grid, results)
    : [summary, conclusionText(sweepConclusionOf(grid, results))])
    writeOut(part);
  if (results.length < count) process.exitCode = 130;
}
