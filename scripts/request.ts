/**
 * Requests a URL from inside the VPC, by running curl on a node with SSM Run Command. The outputs of bin/app.ts suggest it,
 * because a laptop cannot reach an internal load balancer.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { GetCommandInvocationCommand, SendCommandCommand } from '@aws-sdk/client-ssm';
import { describeInstances } from '@synkti/aws/describe';
import { nodeView } from '@synkti/aws/ec2';
import { openSession, type Session } from '@synkti/client';
import { isRehearsal } from '@synkti/client/up';
import { TAG } from '@synkti/core/cloud/tags';
import { isServing } from '@synkti/core/slots/nodes';
import { messageOf } from '@synkti/core/text/error-message';
import { printable } from '@synkti/core/text/printable';
import { UserError } from '@synkti/core/text/user-error';

const USAGE = 'Usage: node scripts/request.ts URL --cluster NAME [--region REGION] [--profile PROFILE]';
const WAIT_SECONDS = 60;

function readArguments() {
  const text = { type: 'string' } as const;
  try {
    const { positionals, values } = parseArgs({
      allowPositionals: true,
      options: { cluster: text, region: text, profile: text },
    });
    const { cluster, ...access } = values;
    if (cluster !== undefined && positionals.length === 1)
      return { url: new URL(positionals[0] ?? ''), cluster, access };
  } catch (error) {
    throw new UserError(`${messageOf(error)}\n${USAGE}`);
  }
  throw new UserError(USAGE);
}

async function findServingNode(session: Session, cluster: string): Promise<string> {
  const Filters = [{ Name: `tag:${TAG.cluster}`, Values: [cluster] }];
  const instances = await describeInstances(await session.client('ec2'), { Filters });
  const node = instances.flatMap((instance) => nodeView(instance, null) ?? []).find(isServing);
  if (node !== undefined) return node.instanceId;
  throw new Error(
    `No node of the cluster ${cluster} serves in ${session.region}. If you deployed with --profile, add it here too.`,
  );
}

/** Returns the body of the response. */
async function request(session: Session, InstanceId: string, url: URL): Promise<string> {
  const ssm = await session.client('ssm');
  const quoted = `'${url.href.replaceAll("'", '%27')}'`;
  const commands = [`curl --silent --show-error --fail --globoff --max-time 10 --retry 2 --url ${quoted}`];
  const input = { DocumentName: 'AWS-RunShellScript', InstanceIds: [InstanceId], Parameters: { commands } };
  const CommandId = (await ssm.send(new SendCommandCommand(input))).Command?.CommandId;
  for (let second = 0; second < WAIT_SECONDS; second++) {
    await sleep(1_000);
    const result = await ssm.send(new GetCommandInvocationCommand({ CommandId, InstanceId })).catch((error: Error) => {
      // SSM is eventually consistent, so it may not know the command yet.
      if (error.name !== 'InvocationDoesNotExist') throw error;
    });
    if (result === undefined || /^(Pending|InProgress|Delayed)$/.test(result.Status ?? '')) continue;
    if (result.Status === 'Success') return result.StandardOutputContent ?? '';
    throw new Error(`The request from ${InstanceId} failed: ${result.StandardErrorContent || result.StatusDetails}`);
  }
  throw new Error(`${InstanceId} has not answered within ${WAIT_SECONDS} s. Try again.`);
}

let session: Session | undefined;
try {
  const { url, cluster, access } = readArguments();
  session = await openSession(access);
  // The emulator moves the ports that require root.
  if (url.port === '' && (await isRehearsal(session))) url.port = '8080';
  const node = await findServingNode(session, cluster);
  process.stderr.write(`Requesting ${url} from the node ${node}\n`);
  process.stdout.write(`${printable(await request(session, node, url)).trimEnd()}\n`);
} catch (error) {
  process.stderr.write(`${printable(messageOf(session?.explain(error) ?? error))}\n`);
  process.exitCode = error instanceof UserError ? 2 : 1;
} finally {
  session?.close();
}
