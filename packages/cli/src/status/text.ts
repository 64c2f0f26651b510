/** Formats `synkti status` as text. */

import { wrap, wrapAroundCommands } from '@synkti/client/terminal';
import {
  type ClusterView,
  cacheHits,
  contextNotes,
  type Diagnosis,
  diagnose,
  diagnosisText,
  groupName,
  type Level,
  type NodeCondition,
  type NodeRow,
  type PoolRow,
  priceWithVolume,
  rejectedNodes,
  rolloutText,
  type SlotRow,
  servesOnTrial,
  targetGroupsOf,
  trialLog,
  versionLines,
} from '@synkti/client/view';
import { scalingText } from '@synkti/core/scaling/text';
import { sizeOverrideText } from '@synkti/core/spec/size-override';
import { countText, elapsedText, shortZone, showMiB, timeText, usdText } from '@synkti/core/text/format';
import type { Colors } from '../flags.ts';
import { type Column, paragraphs, tableLines } from '../table.ts';

interface StatusOptions {
  readonly width: number;
  readonly colors: Colors;
  /** Shows all nodes. */
  readonly all: boolean;
  /** The endpoint that returned the data. Null: AWS. */
  readonly endpoint: string | null;
  /** Completes the commands in a text. */
  readonly suggest?: (text: string) => string;
}

/** If a cluster has more slots, list only those that need attention. */
const MANY = 40;
/** The same limit while nodes of several versions run, so that the rollout stays on a screen of 24 lines. */
const MANY_IN_ROLLOUT = 6;
const MAX_ISSUES = 20;
const MAX_POOLS = 8;

export function statusText(view: ClusterView, options: StatusOptions): string {
  const { colors } = options;
  const unseen = view.unseen.flatMap(({ what, why }) => wrap(`Cannot read ${what}. ${why}`, options.width));
  const issues = diagnose(view.issues);
  const down = issues.filter(({ level }) => level === 'down');
  const isWell = issues.length === 0 && view.unknownHealth === null;
  // The table of prices would push the cause of an outage, or the progress of a rollout, off the screen.
  const showsPools = options.all || (down.length === 0 && !isReplacing(view));
  return paragraphs([
    headLines(view, options),
    diagnosisLines(down, options),
    [...versionLines(view), rolloutText(view)].flatMap((text) => (text === '' ? [] : wrap(text, options.width))),
    [...workloadLines(view, options), ...cacheLines(view, options)],
    nodeLines(view, options),
    [...(showsPools ? poolLines(view, options) : []), ...zoneLines(view, options)],
    isWell ? [colors.green('No issues found.')] : diagnosisLines(issues.slice(down.length), options),
    contextNotes(view.nodes).flatMap((note) => wrap(`Note: ${note}`, options.width)),
    logLines(view, options),
    unseen.map((line) => colors.yellow(line)),
  ]);
}

const isReplacing = ({ spec, nodes }: ClusterView): boolean =>
  spec.deployment !== undefined && nodes.some(({ old }) => old === true);

function headLines(view: ClusterView, { colors, endpoint, width }: StatusOptions): string[] {
  const { spec, slots } = view;
  const serving = slots.filter(({ state }) => state === 'serving').length;
  const where = endpoint === null ? view.region : `${view.region} at ${endpoint}`;
  const left = `${spec.cluster}  ${where}`;
  const right = `${timeText(view.atMs)} UTC`;
  const room = width - left.length - right.length;
  // If the time does not fit beside the name, print it in the next line.
  const gap = room < 2 ? '\n' : ' '.repeat(room);
  const isKnown = view.unknownHealth === null;
  const total = countText(spec.desired, 'slot');
  const count = isKnown ? `${serving} of ${total} serve` : `${total}, health unknown`;
  const tone = serving === spec.desired && isKnown ? colors.green : serving === 0 ? colors.red : colors.yellow;
  const usd = view.spotUsdPerHour + view.spotVolumesUsdPerHour;
  const price = usd > 0 ? `, ${usdText(usd)}/h${view.spotVolumesUsdPerHour > 0 ? ' with volumes' : ''}` : '';
  const facts = [
    `${view.spot} spot${price}`,
    `${view.onDemand} on-demand`,
    `template ${spec.launch.templateVersion}`,
    `spec ${spec.version}`,
  ];
  const [first = '', ...rest] = inLines([count, ...facts], width);
  return [
    `${colors.bold(spec.cluster)}  ${colors.dim(where)}${gap}${colors.dim(right)}`,
    tone(first.slice(0, count.length)) + first.slice(count.length),
    ...rest,
    ...[scalingText(spec, view.load, view.atMs), sizeOverrideText(spec, view.atMs)]
      .flatMap((text) => wrap(text, width))
      .filter((line) => line !== ''),
  ];
}

/** Joins facts, as many per line as fit. */
function inLines(facts: readonly string[], width: number): string[] {
  const lines: string[] = [];
  for (const fact of facts) {
    const line = lines.at(-1);
    if (line === undefined || line.length + 2 + fact.length > width) lines.push(fact);
    else lines[lines.length - 1] = `${line}  ${fact}`;
  }
  return lines;
}

function workloadLines({ workloads }: ClusterView, { colors }: StatusOptions): string[] {
  return workloads.map(({ name, kind, replicas, healthy, registered, hasTargets }) => {
    if (replicas !== null) {
      const desired = `${name} (${kind})  ${countText(replicas, 'replica')} desired`;
      if (healthy === null) return `${desired}, health unknown${hasTargets ? '' : ': no target group'}`;
      return `${desired}, ${(healthy >= replicas ? colors.green : colors.red)(`${healthy} healthy`)}`;
    }
    if (healthy === null || registered === null) return `${name} (${kind})  health unknown`;
    if (!hasTargets) return `${name} (${kind})  on ${countText(healthy, 'serving node')}`;
    const tone = healthy === registered && healthy > 0 ? colors.green : colors.red;
    return `${name} (${kind})  ${tone(`${healthy} of ${countText(registered, 'target')} healthy`)}`;
  });
}

function cacheLines({ nodes }: ClusterView, { width }: StatusOptions): string[] {
  const percent = cacheHits(nodes);
  return percent === null
    ? []
    : wrap(`Cache hit rate of the engines: ${percent}% of the prompt tokens in 15 minutes`, width);
}

interface Line {
  readonly slot: SlotRow | null;
  readonly row: NodeRow | null;
}

function nodeLines(view: ClusterView, options: StatusOptions): string[] {
  const { colors, width } = options;
  const lines: Line[] = view.slots.flatMap((slot): Line[] =>
    slot.nodes.length === 0 ? [{ slot, row: null }] : slot.nodes.map((row) => ({ slot, row })),
  );
  const slotted = new Set(lines.map(({ row }) => row?.node.instanceId));
  for (const row of view.nodes) if (!slotted.has(row.node.instanceId)) lines.push({ slot: null, row });
  const plain = ({ slot, row }: Line): boolean =>
    slot?.state === 'serving' && slot.nodes.length === 1 && row?.old !== true && row?.node.lifecycle === 'spot';
  const many = isReplacing(view) || view.rollout?.phase === 'baking' ? MANY_IN_ROLLOUT : MANY;
  const hide = !options.all && lines.length > many;
  const shown = hide ? lines.filter((line) => !plain(line)).slice(0, many) : lines;
  const hidden = lines.length - shown.length;
  const more = hidden > 0 ? [colors.dim(`and ${countText(hidden, 'other')} (show with --all)`)] : [];
  if (shown.length === 0) return hidden > 0 ? [colors.dim(`${hidden} nodes serve on spot (show with --all)`)] : [];
  return [...tableLines(shown, nodeColumns(view, colors), width, colors), ...more];
}

function nodeColumns(view: ClusterView, colors: Colors): Column<Line>[] {
  const region = view.region;
  const rejected = new Set(rejectedNodes(view));
  const groups = targetGroupsOf(view.spec.workloads);
  return [
    {
      head: 'SLOT',
      value: ({ slot, row }) =>
        row?.node.slotLaunch
          ? `${row.node.slotLaunch.slot}.${row.node.slotLaunch.generation}`
          : String(slot?.slot ?? '-'),
    },
    { head: 'NODE', value: ({ row }) => row?.node.instanceId ?? '-' },
    { head: 'TYPE', dropOrder: 4, value: ({ row }) => row?.node.instanceType ?? '' },
    { head: 'ZONE', dropOrder: 1, value: ({ row }) => (row === null ? '' : shortZone(row.node.zone, region)) },
    {
      head: 'CAPACITY',
      dropOrder: 2,
      value: ({ row }) => row?.node.lifecycle ?? '',
      style: (text, { row }) => (row?.node.lifecycle === 'on-demand' ? colors.yellow(text) : text),
    },
    {
      head: 'STATE',
      value: (line) => conditionText(line, rejected),
      style: (text, line) => toneOf(line, colors)(text),
    },
    { head: 'AGE', dropOrder: 3, value: ({ row }) => (row === null ? '' : elapsedText(row.ageMs)), right: true },
    {
      head: 'USD/H',
      from: 90,
      value: ({ row }) => (row && priceWithVolume(row))?.toFixed(4) ?? '',
      right: true,
    },
    { head: 'TEMPLATE', from: 104, value: ({ row }) => String(row?.node.templateVersion ?? ''), right: true },
    { head: 'ADDRESS', from: 122, value: ({ row }) => row?.node.privateIp ?? '' },
    {
      head:
        groups.length === 1
          ? groupName(groups[0] ?? '')
              .slice(0, 24)
              .toUpperCase()
          : 'TARGETS',
      from: 140,
      value: ({ row }) => row?.health.map(({ state }) => state ?? 'not registered').join(', ') ?? '',
    },
  ];
}

function conditionText({ slot, row }: Line, rejected: ReadonlySet<NodeRow>): string {
  if (row === null) return 'empty';
  const { condition } = row;
  const { progress = null } = row.node;
  if (servesOnTrial(row)) return `serving (${rejected.has(row) ? 'rejected' : 'on trial'})`;
  if (condition === 'serving' && rejected.has(row)) return 'serving (rejected)';
  if (condition === 'booting' && progress !== null) return `preparing (${showMiB(progress.writtenMiB)})`;
  const old = row.old === true && condition === 'serving' ? ' (old)' : '';
  const newer =
    slot !== null && slot.nodes.length > 1 && slot.nodes[0] === row && condition === 'serving' ? ' (newer)' : '';
  return `${condition}${old}${newer}`;
}

const TONES: Readonly<Record<NodeCondition, 'green' | 'yellow' | 'red' | 'dim'>> = {
  booting: 'yellow',
  serving: 'green',
  unhealthy: 'red',
  draining: 'yellow',
  drained: 'yellow',
  ending: 'dim',
};

const toneOf = ({ row }: Line, colors: Colors) => (row === null ? colors.red : colors[TONES[row.condition]]);

function poolLines(view: ClusterView, { colors, width, all }: StatusOptions): string[] {
  const { pools } = view;
  const used = pools.filter(({ spot, onDemand }) => spot + onDemand > 0);
  const shown = all ? pools : pools.slice(0, Math.max(MAX_POOLS, Math.min(used.length, 2 * MAX_POOLS)));
  const most = Math.max(1, ...pools.map(({ spot, onDemand }) => spot + onDemand));
  const columns: Column<PoolRow>[] = [
    { head: 'POOL', value: ({ instanceType }) => instanceType },
    { head: 'ZONE', value: ({ zone }) => shortZone(zone, view.region) },
    { head: 'SPOT USD/H', value: ({ spotUsdPerHour }) => spotUsdPerHour?.toFixed(4) ?? '?', right: true },
    { head: 'SPOT', value: ({ spot }) => String(spot), right: true },
    { head: 'ON-DEMAND', dropOrder: 1, value: ({ onDemand }) => String(onDemand), right: true },
    {
      head: 'NODES',
      dropOrder: 2,
      value: ({ spot, onDemand, wanted }) =>
        `${'#'.repeat(Math.round(((spot + onDemand) / most) * 20))}${wanted ? '' : ' (removed from the spec)'}`,
      style: (text) => colors.dim(text),
    },
  ];
  const rest = pools.length - shown.length;
  const more = rest > 0 ? [colors.dim(`and ${countText(rest, 'pool')} more (show with --all)`)] : [];
  return [...tableLines(shown, columns, width, colors), ...more];
}

function zoneLines({ zones, region }: ClusterView, { width }: StatusOptions): string[] {
  const counts = zones.map(
    ({ zone, nodes, avoided, broken }) =>
      `${nodes} in ${shortZone(zone, region)}${avoided ? ' (avoided)' : broken ? ' (a node failed)' : ''}`,
  );
  return wrap(`Nodes per zone: ${counts.join(', ')}`, width);
}

function logLines(view: ClusterView, { colors, width }: StatusOptions): string[] {
  const lines = trialLog(view).map((line) => colors.dim(`  ${line}`.slice(0, width)));
  return lines.length === 0 ? [] : ['The last lines of the log of the new version:', ...lines];
}

const HEADS: Readonly<Record<Level, string>> = { down: 'Down', risk: 'At risk', waiting: 'Ongoing' };

export function diagnosisLines(
  issues: readonly Diagnosis[],
  { colors, width, suggest = (text) => text }: Pick<StatusOptions, 'colors' | 'width' | 'suggest'>,
): string[] {
  const tones = { down: colors.red, risk: colors.yellow, waiting: colors.dim };
  const lines = issues.slice(0, MAX_ISSUES).flatMap((issue) => {
    const { level } = issue;
    const head = `${HEADS[level]}:`.padEnd(11);
    return wrapAroundCommands(suggest(diagnosisText(issue)), width, head).map((line, i) =>
      i === 0 ? tones[level](head) + line.slice(head.length) : line,
    );
  });
  const rest = issues.length - MAX_ISSUES;
  return rest > 0 ? [...lines, colors.dim(`and ${rest} more (show with --json)`)] : lines;
}
