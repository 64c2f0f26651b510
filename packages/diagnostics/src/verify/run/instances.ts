/** Experiments that watch instances: the lag of reads, the boot, and the load balancer. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CreateTagsCommand } from '@aws-sdk/client-ec2';
import { DeregisterTargetsCommand, RegisterTargetsCommand } from '@aws-sdk/client-elastic-load-balancing-v2';
import { PutObjectCommand } from '@aws-sdk/client-s3';
import { describeInstances, healthyTargets } from '@synkti/aws/describe';
import { packageRoot } from '@synkti/client/terminal';
import { AGENT_KEY } from '../agent-start.ts';
import { type Lab, Unclear } from '../lab.ts';
import type { Findings } from '../report.ts';
import { AGENT_TAG, BOOTED_TAG, PORT, SOURCE_TAG, TAG } from '../template.ts';

/** On a slow connection, the quiet time can pass within one request, so it takes this many right answers too. */
const RIGHT_IN_A_ROW = 6;

/**
 * Asks until the answers have been right for `quietMs`, and returns when it last got a wrong one, or 0 if it never did.
 * Answers disagree with each other, so the first right one proves nothing.
 */
export async function lastMissMs(
  lab: Pick<Lab, 'pace' | 'rest'>,
  isRight: () => Promise<boolean>,
  { quietMs, restMs } = { quietMs: lab.pace.lagMs, restMs: lab.pace.pollMs / 4 },
): Promise<number> {
  const began = performance.now();
  let [missMs, rightAnswers] = [0, 0];
  while (rightAnswers < RIGHT_IN_A_ROW || performance.now() - began - missMs < quietMs) {
    const askedMs = Math.max(1, Math.round(performance.now() - began));
    if (await isRight()) rightAnswers++;
    else [missMs, rightAnswers] = [askedMs, 0];
    if (missMs > lab.pace.settleMs) throw new Unclear(`The answers were still outdated after ${missMs} ms`);
    await lab.rest(restMs);
  }
  return missMs;
}

export async function lag(lab: Lab): Promise<Findings> {
  const client = await lab.caller('First');
  const ec2 = await lab.session.client('ec2');
  const terminateLagMs = await lab.terminate([await lab.launchOne(client)]);
  const id = await lab.launchOne(client);
  const foundBy = async (Name: string, value: string): Promise<boolean> => {
    const found = await describeInstances(ec2, { Filters: [{ Name, Values: [value] }] });
    return found.some(({ InstanceId }) => InstanceId === id);
  };
  const [describeLagMs, launchTagLagMs] = await Promise.all([
    lastMissMs(lab, async () => (await lab.describe(id)) !== null),
    lastMissMs(lab, () => foundBy('tag-key', TAG)),
  ]);
  const Tags = [{ Key: `${TAG}:late`, Value: 'yes' }];
  await lab.settled(() => ec2.send(new CreateTagsCommand({ Resources: [id], Tags })), 'InvalidInstanceID.NotFound');
  const newTagLagMs = await lastMissMs(lab, () => foundBy('tag-key', `${TAG}:late`));
  await lab.terminate([id]);
  return { measured: { describeLagMs, tagLagMs: Math.max(launchTagLagMs, newTagLagMs), terminateLagMs } };
}

export async function boot(lab: Lab): Promise<Findings> {
  const client = await lab.caller('First');
  const agent = {
    Bucket: lab.output('Bucket'),
    Key: AGENT_KEY,
    Body: await readFile(join(packageRoot(), 'dist', AGENT_KEY)),
  };
  await (await lab.session.client('s3')).send(new PutObjectCommand(agent));
  const { id, requestedMs } = await lab.launchTimed(client, { startsAgent: true });
  const began = performance.now();
  let runningMs: number | null = null;
  const tags = await lab.waitFor(lab.pace.bootMs, async () => {
    const instance = await lab.describe(id);
    if (instance?.State?.Name === 'running') runningMs ??= Math.round(performance.now() - began);
    const found = new Map(instance?.Tags?.map(({ Key, Value }) => [Key, Value]));
    return found.has(SOURCE_TAG)
      ? { found, type: instance?.InstanceType, launchMs: instance?.LaunchTime?.getTime() ?? Number.NaN }
      : null;
  });
  await lab.terminate([id]);
  const source = tags?.found.get(SOURCE_TAG);
  if (tags === null || (source !== 'present' && source !== 'absent')) {
    throw new Unclear(`${id} did not report in time: it needs Internet access, or an endpoint for EC2 in its VPC`);
  }
  const reported = tags.found.get(AGENT_TAG) ?? '';
  // EC2 sets the launch time during the request, so adding the whole request errs on the long side.
  const agentMs = Math.round(began - requestedMs + Math.max(0, Number(reported) - tags.launchMs));
  const hasAgent = /^\d+$/.test(reported);
  return {
    ...(hasAgent ? { notes: [`agentMs was measured on a ${tags.type}`] } : { failedStep: reported }),
    behavior: { sourceInstanceArnKey: source },
    measured: {
      ...(runningMs === null ? {} : { runningMs }),
      userDataMs: Math.max(0, Number(tags.found.get(BOOTED_TAG)) - tags.launchMs),
      ...(hasAgent && { agentMs }),
    },
  };
}

const REQUEST_EVERY_MS = 50;

export async function balancer(lab: Lab): Promise<Findings> {
  const client = await lab.caller('First');
  const elbv2 = await lab.session.client('elbv2');
  const ids = [await lab.launchOne(client), await lab.launchOne(client)];
  const [leaving = ''] = ids;
  const TargetGroupArn = lab.output('Targets');
  const targets = (of: readonly string[]) => ({ TargetGroupArn, Targets: of.map((Id) => ({ Id, Port: PORT })) });
  const running = await lab.waitFor(lab.pace.bootMs, async () => {
    const found = await Promise.all(ids.map((id) => lab.describe(id)));
    return found.every((instance) => instance?.State?.Name === 'running') ? true : null;
  });
  if (running === null) throw new Unclear('The instances did not start in time');
  await elbv2.send(new RegisterTargetsCommand(targets(ids)));
  const healthy = await lab.waitFor(lab.pace.bootMs, async () =>
    (await healthyTargets(elbv2, TargetGroupArn)) === 2 ? true : null,
  );
  if (healthy === null) throw new Unclear('The instances did not become healthy in time');

  const url = `http://${lab.output('Address')}:${PORT}/`;
  const reached = await lab.waitFor(lab.pace.settleMs, async () => ((await answerOf(url)) === leaving ? true : null));
  if (reached === null) throw new Unclear(`This machine cannot reach the load balancer at ${url}`);
  await elbv2.send(new DeregisterTargetsCommand(targets([leaving])));
  const timing = { quietMs: lab.pace.quietMs, restMs: REQUEST_EVERY_MS };
  const deregistrationLagMs = await lastMissMs(lab, async () => (await answerOf(url)) !== leaving, timing);
  await lab.terminate(ids);
  return { measured: { deregistrationLagMs } };
}

/** The id of the instance that answered; null: none did. */
async function answerOf(url: string): Promise<string | null> {
  try {
    // A kept connection would always reach the same address of the load balancer.
    const answer = await fetch(url, { signal: AbortSignal.timeout(5_000), headers: { connection: 'close' } });
    return answer.ok ? (await answer.text()).trim() : null;
  } catch {
    return null;
  }
}
