/** The step of the end-to-end test that checks what operators see. */
import { GetDashboardCommand, GetMetricDataCommand, PutDashboardCommand } from '@aws-sdk/client-cloudwatch';
import { type Outputs, stackResources } from '@synkti/client/stacks';
import { DAY_MS } from '@synkti/core/units';
import { readLogGroup } from '../archive/evidence.ts';
import { clusterOf, stackOf } from './names.ts';
import { SERVICE_NODES } from './plan.ts';
import { timerLog } from './stacks.ts';
import { expect, NotYet, type TestRun } from './test-run.ts';

interface Sources {
  readonly outputs: Outputs;
  readonly timer: Outputs;
  /** The cluster must have published these by now. */
  readonly events: readonly string[];
}

export async function testCloudWatch(test: TestRun, sources: Sources, obstacle: string | false): Promise<void> {
  await test.check(
    'cloudwatch',
    'The logs of the container and of the functions arrive',
    () => logs(test, sources),
    obstacle,
  );
  await test.check('cloudwatch', 'Metrics arrive', () => metrics(test), obstacle);
  await test.check('cloudwatch', 'Events arrive', () => events(test, sources), obstacle);
  await test.check(
    'cloudwatch',
    'CloudWatch accepts the dashboard without complaints',
    () => dashboard(test),
    obstacle,
  );
}

async function physicalId({ session, plan }: TestRun, logicalId: RegExp): Promise<string> {
  const resources = await stackResources(await session.client('cloudformation'), stackOf(plan.run, 'web'));
  const id = resources.find(({ LogicalResourceId = '' }) => logicalId.test(LogicalResourceId))?.PhysicalResourceId;
  expect(id !== undefined, `The stack has no resource that matches ${logicalId}.`);
  return id;
}

async function logs(test: TestRun, { outputs }: Sources): Promise<string> {
  const reconciler = await physicalId(test, /ReconcilerLog[\dA-F]{8}$/);
  return test.until(10, async () => {
    const output = await readLogGroup(test.session, outputs.WorkloadLog ?? '');
    if (output.length === 0) return new NotYet('The log group of the container is empty.');
    const isLogged = (await readLogGroup(test.session, reconciler)).some((line) => line.includes('"reconciled"'));
    return isLogged ? '' : new NotYet('The log group of the reconciler has no line about a finished run.');
  });
}

async function metrics(test: TestRun): Promise<string> {
  const cloudwatch = await test.session.client('cloudwatch');
  const Dimensions = [
    { Name: 'service', Value: 'synkti' },
    { Name: 'cluster', Value: clusterOf(test.plan.run, 'web') },
  ];
  const MetricStat = {
    Metric: { Namespace: 'Synkti', MetricName: 'ServingSlots', Dimensions },
    Period: 300,
    Stat: 'Maximum',
  };
  return test.until(12, async () => {
    const range = { StartTime: new Date(Date.now() - DAY_MS / 4), EndTime: new Date() };
    const answer = await cloudwatch.send(
      new GetMetricDataCommand({ ...range, MetricDataQueries: [{ Id: 'slots', MetricStat }] }),
    );
    const values = answer.MetricDataResults?.[0]?.Values ?? [];
    return values.includes(SERVICE_NODES)
      ? ''
      : new NotYet(`ServingSlots has the values [${values}], but never ${SERVICE_NODES}.`);
  });
}

function events(test: TestRun, { timer, events: wanted }: Sources): Promise<string> {
  return test.until(10, async () => {
    const received = (await timerLog(test, timer)).filter((entry) => entry.timer === 'received');
    test.files['events.jsonl'] = received.map(({ event }) => event);
    const own = received.filter(({ event }) => JSON.stringify(event).includes(`"${clusterOf(test.plan.run, 'web')}"`));
    const names = [...new Set(own.map(({ name }) => String(name)))];
    const missing = wanted.filter((name) => !names.includes(name));
    return missing.length === 0
      ? names.join(', ')
      : new NotYet(`A rule for Synkti's events has not received ${missing.join(' or ')}.`);
  });
}

/** CloudFormation hides the warnings of CloudWatch, so this stores the same dashboard again. */
async function dashboard(test: TestRun): Promise<string> {
  const cloudwatch = await test.session.client('cloudwatch');
  const DashboardName = await physicalId(test, /Dashboard[\dA-F]{8}$/);
  const { DashboardBody } = await cloudwatch.send(new GetDashboardCommand({ DashboardName }));
  test.files['web/dashboard.txt'] = DashboardBody;
  const { DashboardValidationMessages = [] } = await cloudwatch.send(
    new PutDashboardCommand({ DashboardName, DashboardBody }),
  );
  const complaints = DashboardValidationMessages.map(({ DataPath, Message }) => `${DataPath}: ${Message}`);
  expect(complaints.length === 0, complaints.join('; '));
  return '';
}
