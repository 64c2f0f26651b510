/** A drill in AWS: selects nodes, checks the safety, runs the experiment, watches the nodes, and writes the record. */
import { randomInt } from 'node:crypto';
import { GetCallerIdentityCommand } from '@aws-sdk/client-sts';
import type { Cluster } from '@synkti/client';
import { type ActionContext, type ActionPlan, type ActionResult, nodeText, pickNodes } from '@synkti/client/change';
import { makeFolder } from '@synkti/client/terminal';
import { type ClusterView, isLeaving, type NodeRow, type Safety, safe, unsafe } from '@synkti/client/view';
import { isLoopback } from '@synkti/core/loopback';
import { neededAfterLoss } from '@synkti/core/safety/check';
import { countText } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import {
  countRequests,
  createTemplate,
  DrillObserver,
  deleteTemplate,
  evaluateDrill,
  MAX_TARGETS,
  startExperiment,
  startWithNewRole,
  stopExperiment,
  watchDrill,
  watchSaves,
} from '@synkti/diagnostics/drill';
import type { RunningTraffic } from '@synkti/rehearsal/traffic';
import { type Colors, colorsOf } from '../flags.ts';
import type { DrillFlags } from './flags.ts';
import { resultText, writeRecord } from './record.ts';
import { type DrillRequests, readRequests, shownUrl, startRequests } from './requests.ts';

export function drillPlan(flags: DrillFlags, count: number, cluster: Cluster, view: ClusterView): ActionPlan {
  const { session } = cluster;
  const requests = readRequests(flags);
  const rows = chosen(flags, count, view);
  const local = session.endpoint !== null && isLoopback(session.endpoint);
  const role = flags.role ?? (process.env.SYNKTI_FIS_ROLE || (local ? LOCAL_ROLE : ''));
  if (!/^arn:[^:]+:iam::\d{12}:role\/.+$/.test(role)) {
    throw new UserError(
      role === ''
        ? 'FIS needs an IAM role. Add --role arn:aws:iam::123456789012:role/NAME (see synkti help drill).'
        : `Invalid --role "${role.slice(0, 80)}". Use the ARN of a role, for example arn:aws:iam::123456789012:role/fis.`,
    );
  }
  const alarmArns = flags.alarm ?? [];
  const badAlarm = alarmArns.find((arn) => !/^arn:[^:]+:cloudwatch:.+:alarm:.+$/.test(arn));
  if (badAlarm !== undefined)
    throw new UserError(`Invalid --alarm "${badAlarm.slice(0, 80)}". Use the ARN of a CloudWatch alarm.`);
  return {
    title: `Drill: interrupt ${countText(rows.length, 'spot node')} of cluster "${cluster.name}"`,
    steps: [
      `An experiment of AWS Fault Injection Service interrupts ${rows.map(nodeText).join(', ')}.`,
      'EC2 sends interruption notices and terminates the nodes two minutes later. Synkti replaces them.',
      requests === null
        ? "Failed requests are counted from the load balancer's metrics, if the cluster has one."
        : `This command sends ${countText(requests.rate, 'request')} per second to ${shownUrl(requests)}.`,
      `This command watches the slots until they serve again, and writes a record to ${flags.output}/.`,
    ],
    safety: bearable(rows, view),
    undo: 'Not possible, because an interruption notice is final. Synkti launches replacements.',
    notes: [
      alarmArns.length === 0
        ? 'No --alarm is set, so nothing stops the experiment.'
        : `${countText(alarmArns.length, 'alarm')} can stop the experiment before it interrupts nodes.`,
      ...unrest(view),
    ],
    nothing: null,
    carryOut: (did, context) =>
      drill(
        { role, alarmArns, folder: flags.output, requests, rows, colors: colorsOf(flags), cluster, view },
        did,
        context,
      ),
  };
}

/** The emulated FIS of a rehearsal needs no role. */
const LOCAL_ROLE = 'arn:aws:iam::123456789012:role/rehearsal';

function chosen(flags: DrillFlags, count: number, view: ClusterView): readonly NodeRow[] {
  const isTarget = (row: NodeRow): boolean =>
    row.node.lifecycle === 'spot' && row.node.state === 'running' && !isLeaving(row) && row.node.slotLaunch !== null;
  if (flags.node !== undefined) {
    const rows = pickNodes(flags.node, view);
    const wrong = rows.find((row) => !isTarget(row));
    if (wrong !== undefined && isLeaving(wrong))
      throw new UserError(
        `${nodeText(wrong)} already drains. Select another node. To list the nodes, run:\n  synkti status`,
      );
    if (wrong?.node.lifecycle === 'spot' && wrong.node.state === 'pending')
      throw new UserError(
        `EC2 still lists ${nodeText(wrong)} as pending, and FIS needs a running node. Try again in a minute.`,
      );
    if (wrong !== undefined)
      throw new UserError(`${nodeText(wrong)} is not a running spot node. FIS interrupts only spot nodes.`);
    if (rows.length > MAX_TARGETS)
      throw new UserError(`Cannot interrupt ${rows.length} nodes. FIS interrupts at most ${MAX_TARGETS}.`);
    return rows;
  }
  const { zone } = flags;
  const rows = view.nodes.filter((row) => isTarget(row) && (zone === undefined || row.node.zone === zone));
  if (zone !== undefined) {
    const zones = [...new Set(view.spec.launch.pools.map((pool) => pool.zone))];
    if (!zones.includes(zone))
      throw new UserError(`Cluster "${view.spec.cluster}" has no zone ${zone}. Use one of ${zones.join(', ')}.`);
    if (rows.length > MAX_TARGETS) {
      throw new UserError(
        `${zone} has ${rows.length} spot nodes, but FIS interrupts at most ${MAX_TARGETS}. Select nodes with --node.`,
      );
    }
  }
  const wanted = zone === undefined ? count : rows.length;
  if (rows.length === 0) {
    throw new UserError(
      `Cluster "${view.spec.cluster}" has no running spot node${zone === undefined ? '' : ` in ${zone}`} to interrupt. EC2 can take a minute to list a new one. To list the nodes, run:\n  synkti status`,
    );
  }
  if (rows.length < wanted) {
    throw new UserError(
      `Cluster "${view.spec.cluster}" has only ${countText(rows.length, 'spot node')} to interrupt. Use a smaller --nodes.`,
    );
  }
  const left = [...rows];
  return Array.from({ length: wanted }, () => left.splice(randomInt(left.length), 1)[0])
    .filter((row) => row !== undefined)
    .sort((a, b) => (a.node.slotLaunch?.slot ?? 0) - (b.node.slotLaunch?.slot ?? 0));
}

/** Requires that all slots serve, and that as many remain as after the loss of a pool. */
function bearable(rows: readonly NodeRow[], view: ClusterView): Safety {
  const { desired } = view.spec;
  if (view.unknownHealth !== null) return unsafe(view.unknownHealth);
  const served = view.slots.filter(({ state }) => state === 'serving').length;
  if (served < desired)
    return unsafe(`Only ${served} of ${countText(desired, 'slot')} serve. Start a drill when all slots serve.`);
  const hit = new Set(rows.map(({ node }) => node.slotLaunch?.slot));
  const left = served - hit.size;
  const needed = neededAfterLoss(desired);
  if (left < needed) return unsafe(`Only ${left} of ${desired} slots would still serve. At least ${needed} must.`);
  return safe(`At least ${left} of ${countText(desired, 'slot')} still serve, even without replacements.`);
}

/** Finds disruptions that would change the result of the drill. Exported for its tests. */
export function unrest({ issues }: ClusterView): string[] {
  const busy = issues.filter(({ kind }) => kind === 'update' || kind === 'scale-in').map(({ text }) => text);
  if (busy.length === 0) return [];
  return [
    `Other nodes drain during this drill, so the check "No other slot loses its node" can fail. ${busy.join(' ')}`,
  ];
}

interface Order {
  readonly role: string;
  readonly alarmArns: readonly string[];
  readonly folder: string;
  readonly requests: DrillRequests | null;
  readonly rows: readonly NodeRow[];
  readonly colors: Colors;
  readonly cluster: Cluster;
  readonly view: ClusterView;
}

async function drill(
  { role, alarmArns, folder, requests, rows, colors, cluster, view }: Order,
  did: (text: string) => void,
  context: ActionContext,
): Promise<ActionResult> {
  const { signal, say } = context;
  const { session } = cluster;
  // Without a record, the interruptions would be for nothing.
  makeFolder(folder, '--output');
  const sts = await session.client('sts');
  const who = await sts.send(new GetCallerIdentityCommand({}));
  const partition = who.Arn?.split(':')[1] ?? 'aws';
  const arnOf = (id: string): string => `arn:${partition}:ec2:${session.region}:${who.Account}:instance/${id}`;
  const ids = rows.map(({ node }) => node.instanceId);
  const template = await createTemplate(session, {
    cluster: cluster.name,
    instanceArns: ids.map(arnOf),
    roleArn: role,
    alarmArns,
  });
  let traffic: RunningTraffic | null = null;
  try {
    if (requests !== null) traffic = await startRequests(requests);
    const judgeSaves = await watchSaves(cluster, view.spec, ids);
    let startedMs = 0;
    const started = await startWithNewRole(
      () => {
        startedMs = Date.now();
        return startExperiment(session, template, cluster.name);
      },
      { say, signal },
    );
    if (started === null) {
      say('Canceled. No node was interrupted.');
      return { code: 130, facts: { interrupted: true } };
    }
    const experiment = started;
    did(`Experiment ${experiment.id} started.`);
    const observer = new DrillObserver({ view, hits: ids, startedMs });
    await watchDrill(session, experiment, observer, { ids, traffic }, context);
    if (signal.aborted) {
      await stopExperiment(session, experiment.id).catch(() => {});
      say(
        `Canceled. Experiment ${experiment.id} was stopped. EC2 still terminates nodes that have a notice, and Synkti replaces them. No record was written. To watch the cluster:\n  synkti status --watch`,
      );
      return { code: 130, facts: { interrupted: true } };
    }
    const timeline = { ...observer.timeline(Date.now()), traffic: (await traffic?.stop()) ?? null };
    const counted = traffic === null ? await countRequests(session, view.spec, timeline, context) : null;
    const { passed, checks, incidents } = evaluateDrill(timeline, counted, await judgeSaves?.());
    const sent = requests && timeline.traffic && { source: shownUrl(requests), ...timeline.traffic };
    const measured =
      sent ?? (typeof counted === 'string' ? null : counted && { source: 'CloudWatch', ...counted.during });
    const record = {
      format: 1 as const,
      kind: 'fis' as const,
      cluster: cluster.name,
      region: session.region,
      what: `Experiment ${experiment.id} of AWS Fault Injection Service${session.endpoint === null ? '' : ` at ${session.endpoint}`}`,
      startedAt: new Date(startedMs).toISOString(),
      endedAt: new Date(timeline.endedMs).toISOString(),
      passed,
      checks,
      incidents,
      requests: measured && { source: measured.source, sent: measured.sent, failed: measured.failed },
      signedOff: { by: who.Arn ?? 'unknown', account: who.Account ?? 'unknown' },
    };
    say(resultText(record, colors));
    const files = writeRecord(folder, record);
    did(`Record written: ${files.join(', ')}`);
    return { code: passed ? 0 : 1, facts: { record, files } };
  } finally {
    await traffic?.stop(false);
    await deleteTemplate(session, template).catch((error: unknown) => {
      say(`Cannot delete the experiment template ${template}: ${session.explain(error).message}`);
    });
  }
}
