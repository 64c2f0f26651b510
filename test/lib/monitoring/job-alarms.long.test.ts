/** The runbook's alarms for jobs, as its app synthesizes them, on the emulator's CloudWatch. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CloudWatchClient, PutMetricDataCommand } from '@aws-sdk/client-cloudwatch';
import type { MetricName } from '@synkti/core/metrics';
import { deploy, startEmulator } from '@synkti/emulator';
import { clientConfig } from '@synkti/rehearsal/test/internals';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';

const ROOT = join(import.meta.dirname, '../../..');
const SECTION = readFileSync(join(ROOT, 'docs/runbook.md'), 'utf8').split('\n## Set up alarms for jobs')[1] ?? '';
const block = (language: string): string => SECTION.split(`\`\`\`${language}\n`)[1]?.split('```')[0] ?? '';

interface Resource {
  readonly Type: string;
  readonly Properties: Record<string, unknown>;
}

const folder = mkdtempSync(join(tmpdir(), 'synkti-job-alarms-'));
let resources: [string, Resource][];
const ofType = (type: string) => resources.filter(([, { Type }]) => Type === type);

beforeAll(() => {
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  const app = block('ts').replace("'synkti'", `'${ROOT}/lib/index.ts'`);
  writeFileSync(join(folder, 'app.mts'), `${app}cluster.onEvent('TaskFailed');\n`);
  const env = { ...process.env, CDK_OUTDIR: folder, CDK_VALIDATION: 'false' };
  execFileSync(process.execPath, ['--import', 'tsx', 'app.mts'], { cwd: folder, env });
  resources = Object.entries(JSON.parse(readFileSync(join(folder, 'Training.template.json'), 'utf8')).Resources);
}, 120_000);
afterAll(() => rmSync(folder, { recursive: true, force: true }));

it('notifies the topic, and turns on the metrics that it needs', () => {
  const actions = ofType('AWS::CloudWatch::Alarm').map(([, { Properties }]) => Properties.AlarmActions);
  expect(actions).toEqual(Array(3).fill([{ Ref: ofType('AWS::SNS::Topic')[0]?.[0] }]));
  expect(JSON.stringify(ofType('AWS::Lambda::Function'))).toContain('SYNKTI_DASHBOARD');
});

it('shows the pattern that the construct uses for TaskFailed', () => {
  const patterns = ofType('AWS::Events::Rule').map(([, { Properties }]) => Properties.EventPattern);
  expect(patterns).toContainEqual(JSON.parse(block('json').replace('default', 'training')));
});

it.each<[MetricName, number, minutes: number, string[]]>([
  ['OldestTaskWait', 1_700, 20, []],
  ['OldestTaskWait', 1_900, 5, ['TasksWait']],
  ['FailedTasks', 0, 20, []],
  ['FailedTasks', 1, 5, ['TasksFail']],
  ['OnDemandNodes', 0, 70, []],
  ['OnDemandNodes', 1, 30, []],
  ['OnDemandNodes', 1, 65, ['OnDemand']],
])('with %s at %i for %i minutes, fires %j', async (MetricName, Value, minutes, expected) => {
  const zones = [{ name: 'us-east-1a', subnetId: 'subnet-a' }];
  const cloud = await startEmulator({ seed: 1, zones, pools: [], machine: null });
  const client = new CloudWatchClient(clientConfig(cloud));
  const alarms = ofType('AWS::CloudWatch::Alarm').map(([id, { Type, Properties }]) => {
    const { AlarmActions: _, ...rest } = Properties;
    return [id, { Type, Properties: { ...rest, AlarmName: id.slice(0, -8) } }];
  });
  const stack = await deploy({ stackName: 'Training', template: { Resources: Object.fromEntries(alarms) } }, cloud);
  onTestFinished(async () => {
    client.destroy();
    await stack.close();
    await cloud.stop();
  });
  // The dimensions of lambda/telemetry.ts, and the interval of the reconciler.
  const Dimensions = Object.entries({ service: 'synkti', cluster: 'training' }).map(([Name, Value]) => ({
    Name,
    Value,
  }));
  const sample = new PutMetricDataCommand({ Namespace: 'Synkti', MetricData: [{ MetricName, Value, Dimensions }] });
  for (let minute = 0; minute < minutes; minute++) {
    if (minute % 5 === 0) await client.send(sample);
    cloud.alarms.endMinute();
  }
  const firing = cloud.alarms.list().filter(({ StateValue }) => StateValue === 'ALARM');
  expect(firing.map(({ AlarmName }) => AlarmName)).toEqual(expected);
});
