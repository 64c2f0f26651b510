/** Deploys and deletes the stacks of the end-to-end test. */

import type { Session } from '@synkti/client';
import {
  awaitDeletion,
  failureText,
  findStack,
  lastOperation,
  type Outputs,
  outputsOf,
  stackEvents,
  startDeletion,
} from '@synkti/client/stacks';
import { isObject, type JsonObject, jsonIn } from '@synkti/core/text/json';
import { embeddedFile } from '@synkti/embedded';
import { collectEvidence, readLogGroup } from '../archive/evidence.ts';
import { clusterOf, PARTS, type Part, prefixOf, stackOf } from './names.ts';
import { SERVICE_NODES } from './plan.ts';
import { findLeftovers, leftoverText, type SweepClients, sweep } from './sweep.ts';
import { type Ended, expect, Failure, failureOf, NEVER, NotYet, type TestRun, type Waiter } from './test-run.ts';

/** Returns the files of an app with one stack of bin/end-to-end-app.ts. */
export function appOf({ plan, hasBalancer }: TestRun, part: 'timer' | 'web', settings: object): Record<string, string> {
  const { run, account, region, job, serviceZones: zones, freeTypes } = plan;
  const input = {
    stack: stackOf(run, part),
    env: { account, region },
    qualifier: job.qualifier,
    boundary: job.permissionsBoundary,
    ...(part === 'web'
      ? { cluster: clusterOf(run, part), nodes: SERVICE_NODES, zones, types: freeTypes, hasBalancer }
      : {}),
    ...(part === 'timer' ? { run, prefix: prefixOf(run), clusters: PARTS.map((one) => clusterOf(run, one)) } : {}),
    ...settings,
  };
  return {
    'stacks.mjs': embeddedFile('end-to-end-app.mjs'),
    'timer/index.mjs': embeddedFile('end-to-end-timer.mjs'),
    'app.mjs': `import { ${part}Stack } from './stacks.mjs';\n${part}Stack(${JSON.stringify(input)});\n`,
    'cdk.context.json': JSON.stringify({ [`availability-zones:account=${account}:region=${region}`]: job.zones }),
  };
}

export const deploy = (
  test: TestRun,
  files: Readonly<Record<string, string>>,
  ...flags: readonly string[]
): Promise<Ended> =>
  test.programs.cdk(files, ['deploy', '--method=direct', '--require-approval=never', ...flags], {
    signal: test.limit(35),
  });

/** Returns the outputs of a stack that a command has deployed. @throws Failure with CloudFormation's reason */
export async function deployed(test: TestRun, part: Part | 'timer', command: string, ended: Ended): Promise<Outputs> {
  const stack = await findStack(await test.session.client('cloudformation'), stackOf(test.plan.run, part));
  if (ended.code === 0 && stack !== null) {
    if (part !== 'timer') test.lifetimes[part] ??= { fromMs: Date.now(), untilMs: Number.POSITIVE_INFINITY };
    return outputsOf(stack);
  }
  // This notices an account lock.
  if (part !== 'timer') await test.view(clusterOf(test.plan.run, part)).catch(() => {});
  const reason = stack && (await failureReason(test, part));
  throw reason ? new Failure(reason) : failureOf(command, ended);
}

/** Returns why the last deployment of a stack has failed, or null. */
export async function failureReason({ session, plan }: TestRun, part: Part | 'timer'): Promise<string | null> {
  return failureText(lastOperation(await stackEvents(await session.client('cloudformation'), stackOf(plan.run, part))));
}

/** Returns what the timer's function has logged. Lambda puts its own lines between these. */
export async function timerLog({ session }: TestRun, timer: Outputs): Promise<JsonObject[]> {
  return (await readLogGroup(session, timer.LogGroup ?? '')).map(jsonIn).filter(isObject);
}

/** Deploys the timer, and waits until its schedule has run it. */
export async function armTimer(test: TestRun, deadline: Date): Promise<Outputs> {
  const files = appOf(test, 'timer', { deadline: deadline.toISOString(), codeFolder: 'timer' });
  const outputs = await deployed(test, 'timer', 'cdk deploy', await deploy(test, files));
  await test.until(8, async () => {
    const lines = await readLogGroup(test.session, outputs.LogGroup ?? '');
    test.files['timer.log'] = lines.join('\n');
    const isArmed = lines.some((line) => line.includes('"timer":"armed"'));
    return (
      isArmed ||
      new NotYet(`The timer has not run successfully. ${lines.findLast((line) => /blind|Error/.test(line)) ?? ''}`)
    );
  });
  return outputs;
}

const clientsOf = async (session: Session): Promise<SweepClients> => ({
  cloudformation: await session.client('cloudformation'),
  ec2: await session.client('ec2'),
  s3: await session.client('s3'),
  ssm: await session.client('ssm'),
});

/** Collects the evidence about a cluster, and then deletes it as a user does. What that leaves is removed by force. */
export async function retire(test: TestRun, part: Part, saveEvidence: () => void): Promise<void> {
  const { session, plan, programs, options } = test;
  const [cluster, stack, clients] = [clusterOf(plan.run, part), stackOf(plan.run, part), await clientsOf(session)];
  if ((await findLeftovers(clients, plan.run, part)).length === 0) return;
  options.onStart(`Collecting the evidence about ${cluster}`);
  const { files } = await collectEvidence(session, { cluster, stack, isOfTest: true });
  for (const [path, value] of Object.entries(files)) test.files[`${part}/${path}`] = value;
  saveEvidence();
  const lifetime = test.lifetimes[part];
  if (lifetime !== undefined) lifetime.untilMs = Date.now();
  const deleteAsUser = async (): Promise<string> => {
    const stackId = (await findStack(clients.cloudformation, stack))?.StackId;
    if (part === 'web') await startDeletion(clients.cloudformation, stack);
    else {
      const ended = await programs.synkti(['down', '--cluster', cluster, '--yes'], { signal: test.limit(30) });
      if (ended.code !== 0) throw failureOf('synkti down', ended);
    }
    await awaitDeletion(clients.cloudformation, stack, test.limit(30));
    // A cluster for tasks keeps its bucket on purpose, and a custom resource only stands for an action.
    const kept = (stackId === undefined ? [] : await stackEvents(clients.cloudformation, stackId)).flatMap(
      ({ ResourceStatus, ResourceType = '', PhysicalResourceId }) =>
        ResourceStatus === 'DELETE_SKIPPED' && !/^(AWS::S3|Custom)::/.test(ResourceType)
          ? `${PhysicalResourceId} (${ResourceType})`
          : [],
    );
    expect(kept.length === 0, `CloudFormation has kept these, which you must delete: ${kept.join(', ')}.`);
    // EC2's lists can be a minute old.
    return test.until(5, async () => {
      const left = (await findLeftovers(clients, plan.run, part)).filter(
        ({ kind }) => kind !== 'bucket' || part === 'web',
      );
      return left.length === 0 ? '' : new NotYet(`These are left: ${left.map(leftoverText).join(', ')}.`);
    });
  };
  const stopped = test.signal.aborted && String(test.signal.reason);
  if (
    !(await test.check(
      'deletion',
      `The deletion of the ${part} cluster ends its nodes and its stack`,
      deleteAsUser,
      stopped,
    ))
  ) {
    const events = await stackEvents(clients.cloudformation, stack).catch(() => []);
    const failed = events.filter(({ ResourceStatus }) => ResourceStatus === 'DELETE_FAILED');
    test.files[`${part}/failed-deletions.jsonl`] = failed.map(({ ResourceProperties: _, ...event }) => event);
  }
  // The next cluster needs the quota. If this fails, the last check says what is left.
  await removeParts(test, plan.run, [part]).catch(() => {});
}

export async function removeParts(test: Waiter, run: string, parts: readonly Part[]): Promise<void> {
  const clients = await clientsOf(test.session);
  const round = async (): Promise<true | NotYet> => {
    const left = await sweep(clients, run, parts);
    return (
      left.length === 0 || new NotYet(`These are left: ${left.join(', ')}. The timer keeps trying after its deadline.`)
    );
  };
  await test.until(40, round, NEVER);
}

/** Removes a run. Its timer goes last, so that it can finish the work if this fails. @throws Failure */
export async function removeRun(test: Waiter, run: string): Promise<void> {
  await removeParts(test, run, PARTS);
  const [cloudformation, timer] = [await test.session.client('cloudformation'), stackOf(run, 'timer')];
  const limit = test.limit(10, NEVER);
  const attempt = () => startDeletion(cloudformation, timer).then(() => awaitDeletion(cloudformation, timer, limit));
  await test.until(10, attempt, limit);
}
