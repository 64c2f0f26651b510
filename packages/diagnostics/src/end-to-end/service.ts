/** The steps of the end-to-end test that share the cluster with a container: the service, the fallback, and releases. */

import { pause } from '@synkti/aws/pause';
import { seconds } from '@synkti/client/checks';
import { findStack, type Outputs } from '@synkti/client/stacks';
import { isRehearsal } from '@synkti/client/up';
import { isReplacement, type OpsNode, readNodes } from '@synkti/client/view';
import { shellWord } from '@synkti/core/text/split-command';
import { SECOND_MS } from '@synkti/core/units';
import { embeddedFile } from '@synkti/embedded';
import type { RequestCounts } from '@synkti/node-scripts/requests';
import { earliestLeaveMs, expectOwnDrain, launcherAfter } from './agents.ts';
import { measureBoot } from './boot-times.ts';
import { testCloudWatch } from './cloudwatch.ts';
import { crash, interrupt, onNode, stopAgent } from './faults.ts';
import { clusterOf, stackOf } from './names.ts';
import { SERVICE_NODES } from './plan.ts';
import { appOf, deploy, deployed, failureReason, removeParts } from './stacks.ts';
import type { Step } from './steps.ts';
import { expect, issuesText, NotYet, type TestRun } from './test-run.ts';

export const SERVICE_STEPS: readonly Step[] = ['service', 'fallback', 'releases', 'cloudwatch'];

export async function testService(test: TestRun, timer: Outputs): Promise<void> {
  const { steps, obstacles } = test.plan;
  const [first = 'service'] = SERVICE_STEPS.filter((step) => steps.includes(step) && obstacles[step] === undefined);
  let outputs: Outputs = {};
  const create = async (): Promise<string> => {
    outputs = await createStack(test);
    return (await settled(test)).map(({ instanceType, lifecycle }) => `${instanceType} (${lifecycle})`).join(', ');
  };
  const isNeeded = steps.includes(first) && obstacles[first] === undefined;
  const isUp = isNeeded && (await test.check(first, `A container serves on ${SERVICE_NODES} nodes`, create));
  /** A cluster that an earlier check has left broken says nothing about the next one. */
  const check = async (
    step: Step,
    text: string,
    work: (nodes: OpsNode[]) => Promise<string>,
    obstacle?: string,
  ): Promise<boolean> => {
    if (!steps.includes(step)) return false;
    const reason =
      obstacles[step] ?? obstacle ?? (!isUp && !test.signal.aborted && 'the service could not be deployed');
    const nodes =
      reason || test.signal.aborted
        ? []
        : await settled(test).catch((error: Error) => `the service has not recovered. ${error.message}`);
    const isReady = typeof nodes !== 'string';
    return test.check(step, text, () => work(isReady ? nodes : []), isReady ? reason : nodes);
  };
  const hasCommands = await check(first, 'Run Command reaches a node', ([node]) =>
    onNode(test, node?.instanceId ?? '', 'true'),
  );
  const noCommands = hasCommands || !isUp ? undefined : 'Run Command does not reach the nodes';
  await check('service', 'The agents reach each other', () => gossips(test));
  await check(
    'service',
    'No request fails while an agent drains and replaces its interrupted node',
    (nodes) => underLoad(test, outputs, nodes),
    obstacles.interruptions ?? (test.hasBalancer ? noCommands : NO_BALANCER),
  );
  const hasReplaced = await check('service', 'A peer replaces a crashed node', (nodes) => afterCrash(test, nodes));
  await check(
    'fallback',
    'A function launches exactly one replacement for a node whose agent is stopped',
    (nodes) => withoutAgent(test, nodes),
    noCommands,
  );
  await check('releases', 'A good version rolls out', (nodes) => rollOut(test, nodes));
  await check('releases', 'A bad version rolls back', () => rollBack(test));
  if (!steps.includes('cloudwatch')) return;
  const events = ['DeploymentCompleted', ...(hasReplaced ? ['NodeReplaced'] : [])];
  await testCloudWatch(
    test,
    { outputs, timer, events },
    obstacles.cloudwatch ?? (!isUp && 'the service could not be deployed'),
  );
}

const NO_BALANCER = 'AWS does not let this account create load balancers. Ask AWS Support to enable them';

/** Some new accounts may not create load balancers, and only the attempt shows that. Most checks don't need one. */
async function createStack(test: TestRun): Promise<Outputs> {
  const ended = await deploy(test, appOf(test, 'web', { version: '1' }), '--no-rollback');
  if (ended.code === 0 || !test.hasBalancer || !ended.output.includes('does not support creating load balancers')) {
    return deployed(test, 'web', 'cdk deploy', ended);
  }
  test.hasBalancer = false;
  test.options.onStart('AWS has refused the load balancer. Starting again without it');
  await removeParts(test, test.plan.run, ['web']);
  return createStack(test);
}

const webCluster = ({ plan }: TestRun): string => clusterOf(plan.run, 'web');

/** Waits until each slot has exactly one node, which serves the deployed version and is none of `gone`. Returns the oldest first. */
function settled(test: TestRun, gone: readonly OpsNode[] = [], minutes = 15): Promise<OpsNode[]> {
  return test.until(minutes, async () => {
    const view = await test.view(webCluster(test));
    const rows = view.nodes.filter(({ condition }) => condition !== 'ending');
    const good = rows.filter(
      ({ node, condition, old }) =>
        condition === 'serving' && old !== true && !gone.some(({ instanceId }) => instanceId === node.instanceId),
    );
    if (rows.length === SERVICE_NODES && good.length === SERVICE_NODES && view.unknownHealth === null) {
      return good.map(({ node }) => node).sort((a, b) => a.launchTimeMs - b.launchTimeMs);
    }
    const states = rows.map(
      ({ node, condition, old }) => `${node.instanceId} is ${condition}${old ? ' and outdated' : ''}`,
    );
    return new NotYet(`${states.join(', ') || 'There is no node'}. ${issuesText(view)}`);
  });
}

function spotNode(nodes: readonly OpsNode[]): OpsNode {
  const node = nodes.find(({ lifecycle }) => lifecycle === 'spot');
  expect(node !== undefined, 'All nodes are On-Demand, so no Spot launch has succeeded. See web/slots.jsonl.');
  return node;
}

/** Returns the replacement of a node, and who has launched it. @throws Failure unless there is exactly one */
async function onlyReplacement(test: TestRun, lost: OpsNode): Promise<{ readonly node: OpsNode; readonly by: string }> {
  await settled(test, [lost]);
  const { spec } = await test.view(webCluster(test));
  const later = (await readNodes(test.session, spec)).filter(({ slotLaunch }) =>
    isReplacement(slotLaunch, lost.slotLaunch),
  );
  const [node] = later;
  const ids = later.map(({ instanceId }) => instanceId).join(', ');
  expect(
    later.length === 1 && node !== undefined && lost.slotLaunch !== null,
    `${lost.instanceId} got ${later.length} replacements: ${ids}.`,
  );
  return { node, by: await launcherAfter(test, webCluster(test), lost.slotLaunch) };
}

/** A node tags itself once it has been cut off for half a minute, which is shorter than the trial of the deployment. */
function gossips(test: TestRun): Promise<string> {
  return test.until(5, async () => {
    const view = await test.view(webCluster(test));
    const alone = view.nodes.find(({ node }) => (node.aliveMembers ?? null) !== null);
    return alone === undefined ? '' : new NotYet(`${alone.node.instanceId} reaches no peer. ${issuesText(view)}`);
  });
}

const RATE = 10;

/** One node sends requests to the internal load balancer while the other is interrupted. */
async function underLoad(test: TestRun, outputs: Outputs, nodes: readonly OpsNode[]): Promise<string> {
  const victim = spotNode(nodes);
  const sender = nodes.find((node) => node !== victim)?.instanceId ?? '';
  // The emulator moves the ports that require root.
  const url = `http://${outputs.Address}:${(await isRehearsal(test.session)) ? 8080 : 80}/`;
  const waitFor = (file: string): string => `for _ in $(seq 150); do [ -e ${file} ] && break; sleep 1; done`;
  const start = [
    'cd "$(mktemp -d)" && pwd || exit',
    `echo ${Buffer.from(embeddedFile('end-to-end-requests.mjs')).toString('base64')} | base64 -d > requests.mjs`,
    'node=$(command -v /usr/local/bin/synkti-node || command -v node)',
    // A command ends only when its streams are closed, and the emulator gives it a fourth one.
    `nohup "$node" requests.mjs ${shellWord(url)} ${RATE} < /dev/null > log 2>&1 3>&- &`,
    waitFor('started'),
    '[ -e started ] || { touch stop; echo "No request has succeeded: $(cat problem log)" >&2; exit 1; }',
  ];
  const folder = shellWord((await onNode(test, sender, start.join('\n'))).trim());
  const startMs = Date.now();
  const stopWatch = new AbortController();
  const watch = lastSeenShort(test, victim, AbortSignal.any([test.signal, stopWatch.signal]));
  const complaints = await interrupt(test, webCluster(test), victim.instanceId).catch(async (error: unknown) => {
    stopWatch.abort();
    await onNode(test, sender, `touch ${folder}/stop`).catch(() => {});
    throw error;
  });
  stopWatch.abort();
  const needed = Math.ceil((0.8 * RATE * (Date.now() - startMs)) / 1_000);
  const stop = [`cd ${folder} && touch stop || exit`, waitFor('result.json'), 'cat result.json && rm -r "$PWD"'];
  const counts: RequestCounts = JSON.parse(await onNode(test, sender, stop.join('\n')));
  test.files['web/requests.json'] = { sender, interrupted: victim.instanceId, ...counts };
  const { sent, failed, failures } = counts;
  expect(
    failed === 0,
    `${failed} of ${sent} requests have failed, the first at ${failures[0]?.time}: ${failures[0]?.problem}. The node may have stopped its container before the load balancer let it go: see web/incidents.jsonl.${complaints}`,
  );
  expect(sent >= needed, `Only ${sent} requests were sent, but ${needed} are needed to cover the interruption.`);
  const drain = await expectOwnDrain(test, webCluster(test), victim.instanceId);
  const { node } = await onlyReplacement(test, victim);
  const stayedMs = drain.leftMs - drain.detectedMs;
  test.measure('An interrupted node leaves the load balancer', stayedMs, '53 s, or less after a fast boot');
  await measureBoot(test, node);
  expect(
    drain.leftMs >= earliestLeaveMs((await test.view(webCluster(test))).spec, drain, await watch),
    `${victim.instanceId} has left the load balancer ${seconds(stayedMs)} after its notice, without waiting for its replacement.`,
  );
  return `All ${sent} requests have succeeded.${complaints}`;
}

/** Returns the last time at which the nodes beside this one were seen to be too few for the service. */
async function lastSeenShort(test: TestRun, victim: OpsNode, signal: AbortSignal): Promise<number> {
  let shortMs = 0;
  const look = async (): Promise<true | NotYet> => {
    const askedMs = Date.now();
    const { nodes } = await test.view(webCluster(test));
    const others = nodes.filter(
      ({ node, condition }) => condition === 'serving' && node.instanceId !== victim.instanceId,
    );
    if (others.length >= SERVICE_NODES) return true;
    shortMs = askedMs;
    return new NotYet('The replacement does not serve.');
  };
  // Other checks report a replacement that never serves.
  await test.until(30, look, signal).catch(() => {});
  return shortMs;
}

async function afterCrash(test: TestRun, nodes: readonly OpsNode[]): Promise<string> {
  // The next check needs a Spot node, and with a small quota, only the older node is one.
  const first = await crashAndWait(test, nodes.at(-1) as OpsNode);
  // The reconciler's schedule can fall into the seconds that the peer needs. That hardly happens twice.
  const { node, by, crashedMs } = first.by === 'reconciler' ? await crashAndWait(test, first.node) : first;
  test.measure('A replacement is launched after a crash', node.launchTimeMs - crashedMs, null);
  test.measure('A new web node serves', Date.now() - node.launchTimeMs, '60 to 90 s');
  expect(
    by !== 'agent',
    'The node has launched its own replacement, so EC2 has shut it down instead of ending it at once.',
  );
  expect(by === 'peer', `The launcher of ${node.instanceId} was "${by}", and not the agent of the other node.`);
  return `It has launched ${node.instanceId}.`;
}

async function crashAndWait(test: TestRun, victim: OpsNode) {
  // The events about the slot's former node would make the function fill the slot first. Its last one follows its termination.
  await test.until(10, async () => {
    const ending = (await test.view(webCluster(test))).nodes.find(({ node }) => node.state === 'shutting-down');
    return ending === undefined || new NotYet(`${ending.node.instanceId} is still shutting down.`);
  });
  await pause(((await isRehearsal(test.session)) ? 25 : 120) * SECOND_MS, test.signal);
  test.signal.throwIfAborted();
  const crashedMs = Date.now();
  await crash(test, victim.instanceId);
  return { ...(await onlyReplacement(test, victim)), crashedMs };
}

async function withoutAgent(test: TestRun, nodes: readonly OpsNode[]): Promise<string> {
  const victim = spotNode(nodes);
  await stopAgent(test, victim.instanceId);
  const startMs = Date.now();
  await interrupt(test, webCluster(test), victim.instanceId);
  const { node, by } = await onlyReplacement(test, victim);
  expect(
    by === 'interruption',
    `The launcher of ${node.instanceId} was "${by}", and not the function that handles notices. See web/rules.jsonl and web/functions/.`,
  );
  test.measure('A function launches after a notice', node.launchTimeMs - startMs, '30 s, plus the start of the drill');
  return `It has launched ${node.instanceId}.`;
}

async function rollOut(test: TestRun, before: readonly OpsNode[]): Promise<string> {
  const startMs = Date.now();
  await deployed(test, 'web', 'cdk deploy', await deploy(test, appOf(test, 'web', { version: '2' })));
  await settled(test, before, 20);
  test.measure('A version reaches all nodes', Date.now() - startMs, null);
  const launchers = await Promise.all(
    before.flatMap(({ slotLaunch }) => (slotLaunch === null ? [] : launcherAfter(test, webCluster(test), slotLaunch))),
  );
  expect(
    launchers.includes('agent'),
    `No agent has launched a node of the new version. The launchers were: ${launchers.join(', ')}.`,
  );
  return 'All nodes were replaced.';
}

async function rollBack(test: TestRun): Promise<string> {
  const workloads = async (): Promise<string> => JSON.stringify((await test.view(webCluster(test))).spec.workloads);
  const good = await workloads();
  const { code } = await deploy(test, appOf(test, 'web', { version: 'bad' }));
  expect(code !== 0, 'cdk deploy has succeeded, although the container exits at once.');
  const status = (await findStack(await test.session.client('cloudformation'), stackOf(test.plan.run, 'web')))
    ?.StackStatus;
  const reason = (await failureReason(test, 'web')) ?? 'CloudFormation names no failure.';
  expect(status?.startsWith('UPDATE_ROLLBACK_COMPLETE') === true, `The stack is in the state ${status}. ${reason}`);
  expect(
    /SynktiProof.*exit/s.test(reason),
    `The deployment has failed, but not because the container exits. ${reason}`,
  );
  expect((await workloads()) === good, 'The spec still has the bad version.');
  await settled(test);
  return 'All nodes serve the previous version.';
}
