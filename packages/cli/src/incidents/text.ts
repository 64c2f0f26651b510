/** Formats a list of incidents, or one incident with its drain steps. */

import {
  causeOf,
  type Incident,
  type Incidents,
  launcherText,
  needsReplacement,
  requestsText,
  type Step,
} from '@synkti/client/incidents';
import { wrap, wrapAroundCommands } from '@synkti/client/terminal';
import { repairText } from '@synkti/core/cloud/repair-tag';
import { countText, elapsedText, secondsText, shortZone, timeText, usdText } from '@synkti/core/text/format';
import type { Colors } from '../flags.ts';
import { type Column, paragraphs, tableLines } from '../table.ts';

export interface TextOptions {
  readonly width: number;
  readonly colors: Colors;
  readonly region: string;
  readonly nowMs: number;
  /** Completes the commands in a text. */
  readonly suggest?: (text: string) => string;
}

export function listText(
  { incidents, total, unreadable, unseen, repairs = [] }: Omit<Incidents, 'load' | 'repairs'> & Partial<Incidents>,
  options: TextOptions,
): string {
  const { colors, width, region, nowMs, suggest = (text) => text } = options;
  const columns: Column<Incident>[] = [
    { head: 'AGO', value: ({ atMs }) => elapsedText(nowMs - atMs), right: true },
    { head: 'WHEN (UTC)', from: 104, value: ({ atMs }) => timeText(atMs) },
    {
      head: 'CAUSE',
      value: ({ cause, reason }) =>
        reason ?? (cause === 'silent' ? 'node failure' : cause === 'stop' ? 'stopped' : cause),
      style: (text, { cause }) => (cause === 'silent' ? colors.yellow(text) : text),
    },
    { head: 'NODE', value: ({ instanceId }) => instanceId },
    { head: 'SLOT', dropOrder: 3, value: ({ slotLaunch }) => `${slotLaunch.slot}.${slotLaunch.generation}` },
    { head: 'POOL', from: 104, value: ({ node }) => `${node.instanceType} ${shortZone(node.zone, region)}` },
    {
      head: 'DRAINED',
      dropOrder: 2,
      value: drainedText,
      right: true,
      style: (text, one) => (isLate(one) ? colors.red(text) : text),
    },
    {
      head: 'IN FLIGHT',
      from: 117,
      value: ({ requestsLost }) => (requestsLost === null ? '-' : String(requestsLost)),
      right: true,
    },
    { head: 'REPLACED BY', dropOrder: 1, value: byText },
    { head: 'AFTER', dropOrder: 4, value: afterText, right: true },
    {
      head: 'OVERLAP',
      from: 125,
      value: ({ money }) => (money.overlapUsd === null ? '' : usdText(money.overlapUsd)),
      right: true,
    },
  ];
  const lines =
    incidents.length === 0 ? ['No node was lost in this period.'] : tableLines(incidents, columns, width, colors);
  const rest = total - incidents.filter(({ writtenBy }) => writtenBy !== 'none').length;
  const notes = [
    ...(rest > 0 ? [`${countText(rest, 'older report')} not shown. Use --limit and --since to show more.`] : []),
    ...(incidents[0] === undefined
      ? []
      : wrapAroundCommands(suggest(`For details, run: synkti incident ${incidents[0].instanceId}`), width)),
  ].map((note) => colors.dim(note));
  const wrong = unreadable.map((key) => colors.yellow(`Skipped ${key}: not a valid incident report.`));
  const dark = unseen.map(({ what, why }) => colors.yellow(`Cannot read ${what}. ${why}`));
  const repaired = repairs.flatMap((one) =>
    wrap(`${one.instanceId}, ${elapsedText(nowMs - one.atMs)} ago: ${repairText(one)}`, width),
  );
  return `${[...lines, ...repaired, ...notes, ...wrong, ...dark].join('\n')}\n`;
}

/**
 * True if a step ran out of time and may have lost something. Without a count of requests, the agent waits for open
 * connections, which may be idle, so the end of that wait is no sign of trouble.
 */
export const isCutOff = ({ step, outcome }: Step, { requestsLost }: Incident): boolean =>
  outcome === 'out-of-time' && (step !== 'wait-in-flight' || requestsLost !== null);

const isLate = (incident: Incident): boolean => {
  const { drainedMs, deadlineMs, steps } = incident;
  return (drainedMs ?? 0) > (deadlineMs ?? Number.POSITIVE_INFINITY) || steps.some((step) => isCutOff(step, incident));
};

const drainedText = ({ drainedMs, atMs }: Incident): string =>
  drainedMs === null ? '-' : secondsText(drainedMs - atMs);

function byText({ replacement, cause }: Incident): string {
  if (replacement === null) return needsReplacement(cause) ? 'none yet' : '-';
  if (replacement.by === 'interruption' || replacement.by === 'termination') return 'Lambda';
  if (replacement.by === 'lifecycle') return 'deployment';
  return replacement.by ?? '?';
}

/** The exact time of a node failure is unknown, so omit the delay. */
function afterText({ replacement, atMs, cause, writtenBy }: Incident): string {
  if (replacement === null || replacement.launchedMs === null || cause === 'silent' || writtenBy !== 'node') return '';
  // In an early replacement, the new node launches before the old one drains.
  return replacement.launchedMs < atMs ? 'before' : secondsText(replacement.launchedMs - atMs);
}

export function incidentText(incident: Incident, options: TextOptions): string {
  const { colors, width } = options;
  const head = [colors.bold(incidentTitle(incident)), ...wrap(whatHappened(incident), width)];
  return paragraphs([head, stepLines(incident, options), factLines(incident, options)]);
}

export const incidentTitle = (incident: Incident): string =>
  `Slot ${incident.slotLaunch.slot}, ${causeOf(incident).title} (${incident.id})`;

export function whatHappened(incident: Incident): string {
  const { node, slotLaunch, atMs, deadlineMs, launchedMs, instanceId, writtenBy } = incident;
  const why = causeOf(incident).text;
  const disk = incident.fullDisk === undefined ? '' : ` The disk of ${incident.fullDisk} was full.`;
  const lived = launchedMs === null ? '' : ` It ran for ${elapsedText(atMs - launchedMs)}.`;
  const notice = deadlineMs === null ? '' : `, with ${secondsText(deadlineMs - atMs)} of notice left`;
  const by =
    writtenBy === 'node'
      ? ''
      : writtenBy === 'fallback'
        ? ' It left no report, so a fallback function wrote this one.'
        : ' There is no report.';
  return `${instanceId} (slot ${slotLaunch.slot}.${slotLaunch.generation}, ${node.instanceType} ${node.lifecycle} in ${node.zone}) left the cluster at ${timeText(atMs)} UTC: ${why}${notice}.${disk}${lived}${by}`;
}

const BAR = 24;

function stepLines(incident: Incident, { colors, width }: TextOptions): string[] {
  const { steps, atMs } = incident;
  if (steps.length === 0) return [];
  const endMs = Math.max(
    incident.deadlineMs ?? 0,
    ...steps.map(({ endedMs, startedMs }) => endedMs ?? startedMs ?? atMs),
  );
  const at = (ms: number): number => Math.round(((ms - atMs) / Math.max(1, endMs - atMs)) * BAR);
  const bar = ({ startedMs, endedMs }: Step): string => {
    if (startedMs === null) return '';
    const from = at(startedMs);
    return `${' '.repeat(from)}${'#'.repeat(Math.max(1, at(endedMs ?? startedMs) - from))}`;
  };
  const columns: Column<Step>[] = [
    { head: 'STEP', value: ({ step }) => step },
    {
      head: 'FROM',
      dropOrder: 2,
      value: ({ startedMs }) => (startedMs === null ? '' : `+${secondsText(startedMs - atMs)}`),
      right: true,
    },
    { head: 'TOOK', value: ({ tookMs }) => (tookMs === null ? '' : secondsText(tookMs)), right: true },
    {
      head: 'BUDGET',
      dropOrder: 1,
      value: ({ budgetMs }) => (budgetMs === null ? '' : secondsText(budgetMs)),
      right: true,
    },
    {
      head: 'OUTCOME',
      value: outcomeText,
      style: (text, step) =>
        isCutOff(step, incident) ? colors.red(text) : step.outcome === 'done' ? colors.green(text) : text,
    },
    {
      head: `0 s${' '.repeat(BAR - 9)}${secondsText(endMs - atMs)}`,
      from: 92,
      value: bar,
      style: (text) => colors.dim(text),
    },
  ];
  return tableLines(steps, columns, width, colors);
}

/** The node writes the report during the last step, so that step has no end. */
export const outcomeText = ({ outcome, step }: Step): string =>
  outcome ?? (step === 'upload-log' ? 'this report' : 'not finished');

function factLines(incident: Incident, { width, nowMs }: TextOptions): string[] {
  const facts = factsOf(incident, nowMs);
  const longest = Math.max(...facts.map(([name]) => name.length)) + 2;
  return facts.flatMap(([name, text]) => wrap(text, width, name.padEnd(longest)));
}

/** Facts that the text and the page show below the drain steps. */
export function factsOf(incident: Incident, nowMs: number): [string, string][] {
  const { replacement, money, cause, atMs, deadlineMs, drainedMs, requestsLost, node, steps } = incident;
  const facts: [string, string][] = [];
  const start = deadlineMs === null ? 'the drain began' : 'the notice';
  if (drainedMs !== null) {
    const left =
      deadlineMs === null
        ? ''
        : drainedMs <= deadlineMs
          ? `, ${secondsText(deadlineMs - drainedMs)} before the deadline`
          : `, ${secondsText(drainedMs - deadlineMs)} after the deadline`;
    facts.push(['Drained', `${secondsText(drainedMs - atMs)} after ${start}${left}`]);
  }
  const requests = requestsText(requestsLost, (name) => steps.find(({ step }) => step === name)?.outcome ?? null);
  if (requests !== null) facts.push(['Requests', requests]);
  if (replacement === null) facts.push(['Replacement', needsReplacement(cause) ? 'none yet' : 'not needed']);
  else {
    const { node: newNode, slotLaunch, launchedMs, instanceId } = replacement;
    const what =
      newNode === null ? 'already removed from EC2' : `${newNode.instanceType} ${newNode.lifecycle} in ${newNode.zone}`;
    facts.push([
      'Replacement',
      `${instanceId} (${slotLaunch === null ? '' : `slot ${slotLaunch.slot}.${slotLaunch.generation}, `}${what})`,
    ]);
    const after =
      launchedMs === null
        ? ''
        : incident.writtenBy === 'node'
          ? launchedMs < atMs
            ? `, ${secondsText(atMs - launchedMs)} before the drain`
            : `, ${secondsText(launchedMs - atMs)} after ${start}`
          : `, at ${timeText(launchedMs)} UTC`;
    facts.push(['Launched by', `${launcherText(incident)}${after}`]);
  }
  if (money.overlapMs !== null) {
    const price = money.overlapUsd === null ? 'price unknown' : usdText(money.overlapUsd);
    facts.push([
      'Overlap',
      money.overlapMs < 1_000 ? 'none' : `${elapsedText(money.overlapMs)} with two nodes, ${price}`,
    ]);
  }
  if (replacement?.node?.lifecycle === 'on-demand') {
    // The amount stops growing when the replacement ends, so a time until now would not match it.
    const endMs = replacement.node.endedMs ?? nowMs;
    const until = `for ${elapsedText(endMs - (replacement.launchedMs ?? endMs))}`;
    facts.push([
      'On-demand',
      money.onDemandUsd === null
        ? `the replacement is on-demand (${until}); ${NO_PRICE}`
        : `${usdText(money.onDemandUsd)} more than spot (${until})`,
    ]);
  }
  if (money.redoneMs > 0) {
    const price = money.redoneUsd === null ? 'price unknown' : usdText(money.redoneUsd);
    facts.push(['Redone work', `${elapsedText(money.redoneMs)} of task work, ${price}`]);
  }
  if (node.lifecycle === 'spot') {
    facts.push([
      'Saved',
      money.savedUsd === null ? NO_PRICE : `${usdText(money.savedUsd)} because this node was spot and not on-demand`,
    ]);
  }
  return facts;
}

const NO_PRICE = 'unknown, because no on-demand price is known. Add --on-demand-price TYPE=USD.';
