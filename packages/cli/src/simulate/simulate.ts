import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { requireWritable, writeWhole } from '@synkti/client/terminal';
import { UserError } from '@synkti/core/text/user-error';
import { reportJson, SimInputError, type SimulationReport, simulate } from '@synkti/simulator';
import { conclusionOf, reportHtml } from '@synkti/simulator/report';
import type { Command } from 'commander';
import { stoppable } from '../signals.ts';
import { writeOut } from '../terminal.ts';
import { conclusionText } from './conclusion.ts';
import { addSimulationFlags, type Flags, jobsFrom, optionsFrom } from './flags.ts';
import { progressBar } from './progress.ts';
import { groupTable, headline, resultTable } from './table.ts';

const EXAMPLES = `
Examples:
  # 200 tasks on spot, nine policies, 30 runs.
  synkti simulate
  # More interruptions, and a report with charts.
  synkti simulate --preemption-rate 0.5 --report out.html
  # A 48 h job with a deadline, on recorded capacity.
  synkti simulate --workload job --trace *.json --runs 300
  # A service with four replicas in three zones.
  synkti simulate --workload service --zones 3
  # A service that scales with its load, also from a file as in rehearse --load.
  synkti simulate --load daily
  # Compare your own policy.
  synkti simulate --policy ./mine.ts
  synkti simulate --json | jq '.policies[0]'

Exit codes: 0 success; 2 invalid trace, policy, or arguments; 130 canceled
(Ctrl-C).`;

/** `synkti simulate`: compares the cost of policies. */
export function register(program: Command): void {
  const command = program
    .command('simulate')
    .description(
      'Simulates policies on spot capacity and compares their cost. All policies get the same prices and interruptions. The table shows 95% confidence intervals, and a conclusion names the row that stands for Synkti.',
    );
  addSimulationFlags(command);
  command
    .option('--jobs <n>', 'Number of worker threads (default: one per core).')
    .option('--output <file>', 'Write the results to a JSON file.')
    .option('--report <file>', 'Write an HTML page with charts.')
    .option('--json', 'Print JSON instead of text, in the format of --output.')
    .addHelpText('after', EXAMPLES)
    .action((flags: Flags) => userErrors(() => run(flags)));
}

async function run(flags: Flags): Promise<void> {
  const options = optionsFrom(flags);
  const output = typeof flags.output === 'string' ? flags.output : null;
  const page = typeof flags.report === 'string' ? flags.report : null;
  if (output !== null && page !== null && resolve(output) === resolve(page)) {
    throw new UserError(`--output and --report both name ${output}. Give each its own file.`);
  }
  if (output !== null) requireWritable(output, '--output');
  if (page !== null) requireWritable(page, '--report');
  const bar = progressBar('simulating');
  const how = { jobs: jobsFrom(flags), onProgress: bar.update };
  const report = await stoppable((signal) =>
    simulate({ ...options, withTimeline: page !== null }, { ...how, signal }).catch((error: unknown) => {
      if (!signal.aborted) throw error;
      process.exitCode = 130;
      return null;
    }),
  ).finally(bar.end);
  if (report === null) return;
  writeOut(flags.json === true ? reportJson(report) : reportText(report));
  if (output !== null) writeWhole(output, reportJson(report), '--output');
  if (page !== null) writeWhole(page, reportHtml(report, plotlySource()), '--report');
}

function reportText(report: SimulationReport): string {
  const groups = groupTable(report);
  const head = `${headline(report)}\nmean ± half-width of the 95% interval, over runs\n\n`;
  return `${head}${resultTable(report)}\n${groups === null ? '' : `\n${groups}\n`}${conclusionText(conclusionOf(report))}`;
}

/** Errors in the input of the simulator exit with code 2. */
export async function userErrors(work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (error) {
    if (error instanceof SimInputError) throw new UserError(error.message);
    throw error;
  }
}

/** Source of the chart library, which each report contains. It is a file beside the bundle, or a package when run from source. */
function plotlySource(): string {
  const bundled = fileURLToPath(new URL('./plotly-basic.min.js', import.meta.url));
  const path = existsSync(bundled) ? bundled : createRequire(import.meta.url).resolve('plotly.js-basic-dist-min');
  return readFileSync(path, 'utf8');
}
