/**
 * Converts the view of a cluster into the data of the live page. Pure. In AWS, data that only nodes have is missing: the
 * full gossip state, requests in progress, and notices before their report.
 */

import { completeCommands, type Selection } from '@synkti/client/terminal';
import {
  type ClusterView,
  diagnose,
  diagnosisText,
  healthySlots,
  type NodeCondition,
  type NodeRow,
  type PoolRow,
  priceWithVolume,
  servesEarly,
  servesOnTrial,
  type WorkloadRow,
} from '@synkti/client/view';
import { slotLabel } from '@synkti/core/cloud/slot-generation';
import { LOAD_UNITS, reasonText } from '@synkti/core/scaling/text';
import { isServing, partitionedNodes } from '@synkti/core/slots/nodes';
import { runsOnlyTasks, slotsOf } from '@synkti/core/spec/spec';
import { countText, elapsedText, timeText, usdText } from '@synkti/core/text/format';
import { MINUTE_MS } from '@synkti/core/units';
import {
  type AxisCard,
  axisOf,
  type Condition,
  type FigureCard,
  type LogLine,
  MAX_INCIDENTS,
  MAX_NODES,
  type NodeCard,
  type Picture,
  type PictureParts,
  type ZoneCard,
} from '../picture.ts';
import type { TaskParts } from '../tasks/board.ts';
import { incidentCard, isAnnounced, isScaleIn, type Loss, withoutRequests } from './termination-tracker.ts';
import { MINUTES, type Traffic } from './traffic.ts';

/** A removed node in its last known state. */
export interface RemovedNode {
  readonly row: NodeRow;
  readonly announced: boolean;
}

export interface PageState extends TaskParts {
  readonly view: ClusterView;
  /** Null: no Application Load Balancer, or not readable. */
  readonly traffic: Traffic | null;
  /** The lowest number of serving slots in each minute since the page was opened, by its start. */
  readonly healthy: ReadonlyMap<number, number>;
  readonly removedNodes: readonly RemovedNode[];
  readonly losses: readonly Loss[];
  /** Newest first. */
  readonly lines: readonly LogLine[];
  /** Time until the next poll in ms. */
  readonly everyMs: number;
  /** Why the last poll failed. Null: it succeeded. */
  readonly trouble: string | null;
  /** Null: the default AWS endpoints. */
  readonly endpoint: string | null;
  /** The flags for displayed commands. */
  readonly flags: Selection;
}

export function pictureOf(state: PageState, nowMs: number): Picture {
  const { view, tasks, board, traffic, removedNodes, losses, lines } = state;
  const shown = nodeCards(view);
  const gone = removedNodes.map(({ row, announced }) => nodeCard(row, announced ? 'ended' : 'dead', view, null));
  const isLocal = state.flags.local === true;
  const nodes = [...shown, ...gone].slice(0, MAX_NODES).map((card) => (isLocal ? asLocal(card) : card));
  return {
    nowMs,
    nodes,
    parts: {
      head: headOf(state),
      zones: isLocal ? [{ name: THIS_MACHINE, pools: [], reclaimed: false }] : zonesOf(view, nodes),
      traffic: traffic?.card ?? null,
      axis: axisCard(state),
      tasks,
      board,
      issues: issueCards(view, shown.length, state.flags),
      incidents: losses
        .filter((loss) => !isScaleIn(loss, slotsOf(view.spec)))
        .slice(0, MAX_INCIDENTS)
        .map((loss) => incidentCard(loss, slotsOf(view.spec), view.region))
        .map((card) => (runsOnlyTasks(view.spec) ? withoutRequests(card) : card)),
      lines,
    },
  };
}

const THIS_MACHINE = 'this machine';

/** The emulator gives the user's machine a zone and a market, which mean nothing to the user. */
const asLocal = (card: NodeCard): NodeCard => ({ ...card, zone: THIS_MACHINE, label: card.label.replace(/;.*/, '') });

/** CloudWatch data is late, so the latest numbers of healthy nodes come from the polls. */
function axisCard({ view, traffic, healthy }: PageState): AxisCard {
  const startMs = (Math.floor(view.atMs / MINUTE_MS) - MINUTES + 1) * MINUTE_MS;
  const minutes = Array.from({ length: MINUTES }, (_, i) => startMs + i * MINUTE_MS);
  const known = traffic?.samples;
  const valueAt = (list: readonly (number | null)[] = [], atMs: number): number | null =>
    list[(atMs - (known?.startMs ?? 0)) / MINUTE_MS] ?? null;
  return axisOf(
    {
      startMs,
      everyMs: MINUTE_MS,
      requests: minutes.map((atMs) => valueAt(known?.requests, atMs)),
      failed: minutes.map((atMs) => valueAt(known?.failed, atMs) ?? 0),
      healthy: minutes.map((atMs) => healthy.get(atMs) ?? valueAt(known?.healthy, atMs)),
    },
    null,
  );
}

/** Returns the cards of all nodes that are not terminated. */
export function nodeCards(view: ClusterView): NodeCard[] {
  const gossip = gossipTexts(view);
  return shownRows(view.nodes).map((row) => nodeCard(row, conditionOf(row), view, gossip(row)));
}

/** If there are too many nodes, those with problems take precedence. */
function shownRows(rows: readonly NodeRow[]): readonly NodeRow[] {
  if (rows.length <= MAX_NODES) return rows;
  const abnormal = rows.filter(({ condition }) => condition !== 'serving');
  const chosen = new Set([...abnormal, ...rows.filter(({ condition }) => condition === 'serving')].slice(0, MAX_NODES));
  return rows.filter((row) => chosen.has(row));
}

function conditionOf(row: NodeRow): Condition {
  const { node, condition } = row;
  const isNoticed = (node.hidden?.deadlineMs ?? null) !== null;
  if (isNoticed) return condition === 'ending' ? 'ending' : 'noticed';
  switch (condition) {
    case 'booting':
      return servesEarly(row) ? 'serving' : condition;
    case 'serving':
      return condition;
    case 'unhealthy':
      return 'unwell';
    case 'draining':
      return 'draining';
    case 'drained':
      return 'ending';
    case 'ending':
      return isAnnounced(node) || (node.phase ?? null) === null ? 'ending' : 'dead';
  }
}

export const WORDS: Readonly<Record<NodeCondition, string>> = {
  booting: 'booting',
  serving: 'serving',
  unhealthy: 'runs but is not healthy',
  draining: 'drains',
  drained: 'is drained',
  ending: 'terminates',
};

const SPECIAL_WORDS: Readonly<Partial<Record<Condition, string>>> = {
  serving: 'serving',
  noticed: 'received an interruption notice',
  dead: 'failed without notice',
  ended: 'terminated',
};

function nodeCard(row: NodeRow, condition: Condition, { spec }: ClusterView, gossip: GossipText | null): NodeCard {
  const { node, health, old } = row;
  const usdPerHour = priceWithVolume(row);
  const withVolume = row.volumeUsdPerHour === undefined ? '' : ' with its volume';
  const { slotLaunch, instanceId, zone, instanceType, lifecycle } = node;
  const { atRisk = false, agentHangs = false, isDisconnected = false, deadlineMs = null } = node.hidden ?? {};
  const cutOff = isDisconnected || gossip?.partitioned === true;
  const words = [
    SPECIAL_WORDS[condition] ?? WORDS[row.condition],
    ...(servesOnTrial(row) ? ['on trial'] : []),
    ...(atRisk ? ['at risk'] : []),
    ...(cutOff ? ['disconnected from most of its peers'] : []),
    ...(agentHangs ? ['agent not responding'] : []),
    ...(old === true ? ['with an older template version'] : []),
  ].join(', ');
  return {
    id: instanceId,
    slot: slotLaunch?.slot ?? null,
    slotLabel: slotLaunch === null ? '-' : slotLabel(slotLaunch),
    zone,
    pool: instanceType,
    capacityType: lifecycle,
    condition,
    label: `Slot ${slotLaunch?.slot ?? 'none'}: ${words}; ${instanceType} ${lifecycle} in ${zone}`,
    deadlineMs: condition === 'noticed' ? deadlineMs : null,
    atRisk,
    cutOff,
    hung: agentHangs,
    seenBy: null,
    requests: null,
    facts: [
      ['launched', `${timeText(node.launchTimeMs)} UTC`],
      ...(usdPerHour === null ? [] : [['price', `${usdText(usdPerHour)}/h${withVolume}`] as const]),
      ...(node.templateVersion === null
        ? []
        : [
            [
              'template',
              `${node.templateVersion}${old === true ? `, not ${spec.launch.templateVersion}` : ''}`,
            ] as const,
          ]),
      ...(node.privateIp === null ? [] : [['address', node.privateIp] as const]),
      ...health.map(({ arn, state, reason }) => {
        const group = /targetgroup\/([^/]+)/.exec(arn)?.[1] ?? arn;
        // The state `draining` already says that the deregistration is in progress.
        const why = reason === null || state === 'healthy' || state === 'draining' ? '' : `: ${reason}`;
        return [
          health.length === 1 ? 'load balancer' : `target group ${group}`,
          `${state ?? 'not registered'}${why}`,
        ] as const;
      }),
      ...(gossip === null
        ? []
        : [cutOff ? (['gossip', gossip.text, true] as const) : (['gossip', gossip.text] as const)]),
      ...(node.blockedDisruption ? [['blocked disruption', node.blockedDisruption] as const] : []),
    ],
  };
}

export function zonesOf({ spec, pools }: ClusterView, nodes: readonly NodeCard[]): ZoneCard[] {
  const names = [...new Set([...spec.launch.pools.map(({ zone }) => zone), ...nodes.map(({ zone }) => zone)])].sort();
  return names.map((name) => ({
    name,
    pools: poolTexts(pools.filter(({ zone }) => zone === name)),
    reclaimed: false,
  }));
}

/** Clusters with instance type requirements have dozens of pools. Those with nodes are always shown. */
const MAX_POOLS = 6;

/** Sorts by price, so that the order changes only with prices. */
function poolTexts(pools: readonly PoolRow[]): string[] {
  const price = ({ spotUsdPerHour }: PoolRow): number => spotUsdPerHour ?? Number.MAX_VALUE;
  const cheapest = [...pools].sort((a, b) => price(a) - price(b) || (a.instanceType < b.instanceType ? -1 : 1));
  const used = cheapest.filter(({ spot, onDemand }) => spot + onDemand > 0);
  const others = cheapest.filter((pool) => !used.includes(pool)).slice(0, Math.max(0, MAX_POOLS - used.length));
  const shown = cheapest.filter((pool) => used.includes(pool) || others.includes(pool));
  const texts = shown.map((pool) =>
    pool.spotUsdPerHour === null ? pool.instanceType : `${pool.instanceType} ${usdText(pool.spotUsdPerHour)}/h`,
  );
  const rest = pools.length - shown.length;
  return rest > 0 ? [...texts, `${rest} more`] : texts;
}

function stageOf({
  view,
  board,
  tasksMs,
  everyMs,
  trouble,
}: PageState): Pick<PictureParts['head'], 'stage' | 'stageText'> {
  const [seen, every] = [`${timeText(view.atMs).slice(11)} UTC`, elapsedText(everyMs)];
  // The trouble can end with a command, which needs a line of its own.
  if (trouble !== null)
    return { stage: 'trouble', stageText: `${trouble}\nLast update at ${seen}. Next try within ${every}.` };
  // After an error, the table keeps the tasks of an earlier poll.
  const unseen = board === null ? undefined : view.unseen.find(({ what }) => what === 'tasks');
  if (unseen !== undefined) return { stage: 'trouble', stageText: `It cannot update the tasks. ${unseen.why}` };
  // A long queue is read less often than the nodes.
  const isBehind = tasksMs !== undefined && view.atMs - tasksMs >= everyMs;
  const tasks = isBehind ? `, and the tasks at ${timeText(tasksMs).slice(11)}` : '';
  return { stage: 'live', stageText: `Updated at ${seen}${tasks}. Updates every ${every}.` };
}

function headOf(state: PageState): PictureParts['head'] {
  const { view, tasks, endpoint, flags } = state;
  const { spec, spot, onDemand } = view;
  const isLocal = flags.local === true;
  // Nothing can replace the user's machine.
  const moves = [
    { name: 'drain the node', text: 'synkti drain {id}' },
    { name: 'launch a replacement, then drain the node', text: 'synkti replace {id}' },
  ];
  const commands = [...(isLocal ? [] : moves), { name: 'show its agent log', text: 'synkti logs {id}' }];
  return {
    title: isLocal
      ? `on ${THIS_MACHINE}`
      : `${spec.cluster} ${view.region}${endpoint === null ? '' : ` at ${endpoint}`}`,
    ...stageOf(state),
    desired: spec.desired,
    serving: healthySlots(view),
    spot: isLocal ? null : spot,
    onDemand,
    partitioned: false,
    acts: false,
    commands: commands.map(({ name, text }) => ({ name, text: completeCommands(text, flags) })),
    figures: isLocal ? [] : figuresOf(view, tasks !== null),
  };
}

const MAX_FIGURES = 5;

function figuresOf(view: ClusterView, tasksShown: boolean): FigureCard[] {
  const { spotUsdPerHour, spotVolumesUsdPerHour, spec } = view;
  // Tasks have a separate card.
  const workloads = view.workloads.filter(({ kind }) => kind !== 'tasks' || !tasksShown);
  const note = spotVolumesUsdPerHour > 0 ? 'with volumes' : '';
  const cost = { name: 'spot', value: `${usdText(spotUsdPerHour + spotVolumesUsdPerHour)}/h`, note, bad: false };
  return [...scalingFigures(view), ...(spotUsdPerHour > 0 ? [cost] : []), ...workloads.flatMap(workloadFigure)]
    .slice(0, MAX_FIGURES)
    .concat({ name: 'template', value: String(spec.launch.templateVersion), note: `spec ${spec.version}`, bad: false });
}

/** The limits with the reason of the last change, and the measured load with its target. */
function scalingFigures({ spec: { scaling, sizeChange }, load }: ClusterView): FigureCard[] {
  if (scaling === undefined) return [];
  const loads = scaling.targets.map(({ metric, perNode }) => {
    const measured = load.find((one) => one.metric === metric);
    const value = `${measured === undefined ? '?' : Number(measured.perNode.toFixed(1))} / ${perNode}`;
    return { name: 'load per node', value, note: LOAD_UNITS[metric].trim(), bad: false };
  });
  const note = sizeChange === undefined ? 'slots' : `slots, ${reasonText(sizeChange)}`;
  return [{ name: 'scaling', value: `${scaling.min} to ${scaling.max}`, note, bad: false }, ...loads];
}

/** Returns no figure if the numbers are unknown. */
function workloadFigure({ name, kind, replicas, healthy, registered, hasTargets }: WorkloadRow): FigureCard[] {
  if (healthy === null || registered === null || (registered === 0 && replicas === null)) return [];
  if (replicas !== null) {
    return [{ name, value: `${healthy} / ${replicas}`, note: 'healthy replicas', bad: healthy < replicas }];
  }
  if (!hasTargets)
    return [{ name, value: String(healthy), note: kind === 'tasks' ? 'nodes for tasks' : 'nodes', bad: false }];
  return [{ name, value: `${healthy} / ${registered}`, note: 'healthy targets', bad: healthy < registered }];
}

const MAX_ISSUES = 20;

export function issueCards(view: ClusterView, shown: number, flags: Selection): NonNullable<PictureParts['issues']> {
  const { unseen, nodes } = view;
  const issues = diagnose(view.issues);
  const more = issues.length - MAX_ISSUES;
  const rest = [
    ...(more > 0 ? [`${countText(more, 'more issue')}. To see all, run: synkti status`] : []),
    ...(shown < nodes.length
      ? [`The page shows ${shown} of ${nodes.length} nodes, including all that do not serve.`]
      : []),
    ...unseen.map(({ what, why }) => `Cannot read ${what}. ${why}`),
  ];
  return [
    ...issues.slice(0, MAX_ISSUES).map((issue) => ({ level: issue.level, text: diagnosisText(issue) })),
    ...rest.map((text) => ({ level: 'waiting' as const, text })),
  ].map(({ level, text }) => ({ level, text: completeCommands(text, flags) }));
}

interface GossipText {
  readonly text: string;
  /** It reaches at most half of the serving nodes. */
  readonly partitioned: boolean;
}

const MOST: GossipText = { text: 'reaches most peers', partitioned: false };

/**
 * Describes the gossip state of each node from its tag, because this page cannot connect to the agents. Null: unknown.
 * Only nodes that reach few peers have the tag, so a serving node without it reaches most of them.
 */
function gossipTexts({ nodes }: Pick<ClusterView, 'nodes'>): (row: NodeRow) => GossipText | null {
  const views = nodes.map(({ node }) => node);
  const partitioned = new Set(partitionedNodes(views).map(({ instanceId }) => instanceId));
  const serving = views.filter(isServing).length;
  return ({ node, condition }) => {
    const others = serving - (isServing(node) ? 1 : 0);
    if (others === 0 || condition === 'ending') return null;
    const aliveMembers = node.aliveMembers ?? null;
    if (aliveMembers === null) return condition === 'serving' ? MOST : null;
    // The count includes the node itself.
    const reached = Math.max(0, aliveMembers - 1);
    if (reached >= others) return MOST;
    return {
      text: `reaches ${reached} of ${countText(others, 'peer')}`,
      partitioned: partitioned.has(node.instanceId),
    };
  };
}
