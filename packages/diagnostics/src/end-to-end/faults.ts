/** The faults that the end-to-end test causes, each on one node of its own clusters. */
import { TerminateInstancesCommand } from '@aws-sdk/client-ec2';
import { runOnNode, shellCommand } from '@synkti/client/change';
import { MINUTE_MS } from '@synkti/core/units';
import { z } from 'zod';
import { expect, Failure, NotYet, type TestRun } from './test-run.ts';

const drillResult = z.object({
  record: z.object({
    checks: z.array(z.object({ id: z.string(), text: z.string(), state: z.string(), figure: z.string().nullish() })),
  }),
});

/** The drill's other checks judge times, or what the caller checks itself. */
const REQUIRED = ['slots-refilled', 'one-replacement'];

/**
 * Interrupts a node with `synkti drill`, which returns when the node is gone and its slot serves. Returns the drill's complaints.
 * agents.ts checks who has handled the interruption.
 */
export async function interrupt(test: TestRun, cluster: string, node: string): Promise<string> {
  // A cluster of one or two nodes never passes the safety check.
  const timeout = `${Math.ceil(15 * test.patience)}m`;
  const words = [
    'drill',
    '--cluster',
    cluster,
    '--node',
    node,
    '--role',
    test.fisRole,
    '--timeout',
    timeout,
    '--yes',
    '--force',
  ];
  const printed = await test.json(30, ...words);
  test.files[`${cluster.split('-').at(-1)}/drill-${node}.json`] = printed;
  const failed = drillResult.parse(printed).record.checks.filter(({ state }) => state === 'fail');
  const complaints = failed.map(({ text, figure }) => ` The drill's check "${text}" has failed: ${figure}.`).join('');
  expect(!failed.some(({ id }) => REQUIRED.includes(id)), complaints.trim());
  return complaints;
}

/** Ends a node as a failed host does. With a shutdown of its operating system, the agent would drain it. */
export async function crash({ session }: TestRun, node: string): Promise<void> {
  const ec2 = await session.client('ec2');
  await ec2.send(new TerminateInstancesCommand({ InstanceIds: [node], Force: true, SkipOsShutdown: true }));
}

/**
 * `systemctl stop` would make the agent drain, and systemd would start it again after a kill. SIGSTOP alone does not last,
 * because the function asks systemd to stop the agent, which continues it and thaws its cgroup. So it moves to a frozen cgroup
 * that systemd does not know. An emulated node has no cgroup, and nothing continues its agent.
 */
const STOP_AGENT = `set -e
systemctl kill --kill-who=main --signal=SIGSTOP synkti.service
[ -e /sys/fs/cgroup/system.slice/synkti.service ] || exit 0
mkdir -p /sys/fs/cgroup/stopped
echo 1 > /sys/fs/cgroup/stopped/cgroup.freeze
systemctl show --property=MainPID --value synkti.service > /sys/fs/cgroup/stopped/cgroup.procs`;

export const stopAgent = (test: TestRun, node: string): Promise<string> => onNode(test, node, STOP_AGENT);

/** Runs a script as root, and returns its output. SSM may not know a new node yet. @throws Failure */
export function onNode(test: TestRun, node: string, script: string): Promise<string> {
  return test.until(5, async () => {
    const end = await runOnNode(test.session, node, shellCommand(script, 3 * MINUTE_MS), test.signal);
    if (end.type !== 'ended') return new NotYet(`${node}: ${end.type === 'failed' ? end.why : 'canceled'}`);
    if (end.exitCode === 0) return end.stdout;
    throw new Failure(`A command on ${node} exited with ${end.exitCode}: ${end.stderr.trim()}`);
  });
}
