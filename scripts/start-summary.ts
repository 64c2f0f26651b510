/** The last screen of `npm start`, from the JSON report of a rehearsal that has passed. */

import { type Report, summaryText } from '@synkti/client/checks';
import { countText } from '@synkti/core/text/format';
import type { TaskStory } from '@synkti/rehearsal';
import pc from 'picocolors';

export interface StartReport extends Pick<Report, 'passed' | 'checks' | 'incidents' | 'traffic'> {
  readonly tasks: { readonly each: readonly TaskStory[] };
}

const BAR_WIDTH = 30;

/** Draws one line for each execution of a job, with the steps that it computed. */
function jobLines({ key, nodes, steps }: TaskStory): string[] {
  const total = steps.at(-1)?.to ?? 1;
  const columnOf = (step: number): number => Math.round((BAR_WIDTH * step) / total);
  return steps.map(({ from, to }, i) => {
    const bar = `${' '.repeat(columnOf(from))}${'█'.repeat(Math.max(0, columnOf(to) - columnOf(from)))}`;
    const [paint, end] = i === steps.length - 1 ? [pc.green, 'done'] : [pc.yellow, 'interrupted'];
    const name = i === 0 ? key.replace(/\.\d+$/, '') : '';
    const node = nodes.length === steps.length ? nodes[i]?.slice(0, 7) : '';
    return `  ${name.padEnd(8)} ${node?.padEnd(7)} ${paint(bar.padEnd(BAR_WIDTH))} steps ${from + 1}-${to}, ${end}`;
  });
}

export function startSummary({ checks, incidents, traffic, tasks }: StartReport): string {
  const right = tasks.each.filter(({ result }) => result === 'right');
  const continued = tasks.each.filter(({ resumed }) => resumed > 0);
  const replaced = incidents.filter(({ replacementServingMs }) => replacementServingMs !== null);
  return [
    '',
    pc.bold(`${countText(continued.length, 'interrupted job')} continued from a checkpoint on another node.`),
    ...continued.flatMap(jobLines),
    `  ${right.length} of ${tasks.each.length} jobs have the result of an uninterrupted run.`,
    '',
    pc.bold(`${traffic?.failed} of ${traffic?.sent} requests to the web service failed.`),
    `  EC2 took ${countText(incidents.length, 'node')}, and Synkti replaced ${replaced.length}.`,
    '',
    `${pc.green(summaryText(checks))} To see them, run: npm start -- --verbose`,
    '',
    'Next, interrupt the nodes yourself on a live page:',
    '  npm start -- --ui',
    'Or start your own project, with a job to rehearse and deploy:',
    '  mkdir -p ~/training && npm pack --silent --pack-destination ~/training',
    '  cd ~/training && npm install --prefix . ./synkti-*.tgz',
    '  npx synkti init tasks',
    '',
  ].join('\n');
}
