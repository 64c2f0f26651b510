import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { METRICS, type MetricName } from '@synkti/core/metrics';
import { parseExpression } from '@synkti/emulator/test/internals';
import { type aws_cloudwatch as cloudwatch, Size, type Stack, aws_sns as sns } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import {
  type MonitoringOptions,
  Scaling,
  SynktiCluster,
  type SynktiClusterProps,
  Workload,
} from '../../../lib/index.ts';
import { RELAY } from '../cost.ts';
import { newStack, synth, WEB } from '../synth.ts';

const DOCS = join(import.meta.dirname, '../../../docs');
const read = (page: string): string => readFileSync(join(DOCS, page), 'utf8');
const worker = Workload.process({ command: ['work'] });
const withTopic = (stack: Stack) => sns.Topic.fromTopicArn(stack, 'Topic', 'arn:aws:sns:eu-west-1:1:t');

function watched(options: MonitoringOptions = {}, props: Partial<SynktiClusterProps> = {}): Template {
  const { stack, vpc } = newStack();
  const monitoring = { alarmTopic: withTopic(stack), dashboard: true, ...options };
  // The alarm of deployments notifies nobody: see ../deployment.long.test.ts.
  const deployment = { serverErrorAlarm: false };
  new SynktiCluster(stack, 'Web', { vpc, workload: WEB, clusterName: 'web', deployment, ...props, monitoring });
  return Template.fromStack(stack);
}

const usual = watched();
const withTasks = watched({ notifyOnOk: true }, { workload: Workload.tasks({ processes: true }) });

interface Alarm {
  readonly AlarmDescription: string;
  readonly Namespace?: string;
  readonly MetricName?: string;
  readonly Dimensions?: readonly { readonly Name: string; readonly Value: string }[];
  readonly Metrics?: readonly { readonly MetricStat?: { readonly Metric: Alarm } }[];
}

const alarms = (template: Template): readonly Alarm[] =>
  Object.values(template.findResources('AWS::CloudWatch::Alarm')).map(({ Properties }) => Properties);

const anchorOf = ({ AlarmDescription }: Alarm): string => AlarmDescription.slice(AlarmDescription.indexOf('#') + 1);

/** Anchors that GitHub creates for headings. */
const anchorsIn = (page: string): readonly string[] =>
  [...page.matchAll(/^#{1,6} (.+)$/gm)].map(([, heading = '']) => heading.toLowerCase().replaceAll(' ', '-'));

/** Synkti's own metrics in the alarms and on the dashboard of a template. */
function named(template: Template): readonly string[] {
  const inAlarms = alarms(template)
    .flatMap((alarm) => [alarm, ...(alarm.Metrics ?? []).flatMap(({ MetricStat }) => MetricStat?.Metric ?? [])])
    .flatMap(({ Namespace, MetricName: name }) => (Namespace === 'Synkti' ? (name ?? []) : []));
  const dashboard = JSON.stringify(template.findResources('AWS::CloudWatch::Dashboard')).replaceAll('\\', '');
  return [...inAlarms, ...[...dashboard.matchAll(/\["Synkti","(\w+)"/g)].map(([, name = '']) => name)];
}

describe('alarms', () => {
  const template = watched({}, { capacity: { desired: 4 } });

  it('are created with a topic, and use it', () => {
    template.hasResourceProperties('AWS::CloudWatch::Alarm', {
      MetricName: 'HealthyHostCount',
      Threshold: 4,
      ComparisonOperator: 'LessThanThreshold',
      TreatMissingData: 'notBreaching',
      AlarmActions: ['arn:aws:sns:eu-west-1:1:t'],
    });
    template.resourceCountIs('AWS::CloudWatch::Alarm', 7);
  });

  it('notify the topic when they clear only if requested', () => {
    const cleared = (one: Template) =>
      one.findResources('AWS::CloudWatch::Alarm', { Properties: { OKActions: ['arn:aws:sns:eu-west-1:1:t'] } });
    expect(Object.keys(cleared(withTasks))).toHaveLength(5);
    expect(JSON.stringify(template.toJSON())).not.toContain('OKActions');
  });

  it('are created without a topic only if requested', () => {
    const { template: silent } = synth({ monitoring: { alarms: true }, deployment: { serverErrorAlarm: false } });
    silent.resourceCountIs('AWS::CloudWatch::Alarm', 7);
    expect(JSON.stringify(silent.findResources('AWS::CloudWatch::Alarm'))).not.toContain('AlarmActions');
    watched({ alarms: false }).resourceCountIs('AWS::CloudWatch::Alarm', 0);
  });

  it('have one section each in the runbook, and link to it', () => {
    const runbook = read('runbook.md');
    const anchors = anchorsIn(runbook);
    for (const alarm of alarms(template)) expect(anchors).toContain(anchorOf(alarm));
    for (const alarm of alarms(template)) {
      expect(alarm.AlarmDescription).toMatch(
        /^Synkti cluster web: .*\. node_modules\/synkti\/docs\/runbook\.md#[a-z-]+$/,
      );
      // The limit of CloudWatch is 1,024.
      expect(alarm.AlarmDescription.length).toBeLessThan(1_024);
    }
    for (const id of Object.keys(template.findResources('AWS::CloudWatch::Alarm'))) {
      expect(runbook).toContain(`**Alarm \`${/^Web(\w+?)[0-9A-F]{8}$/.exec(id)?.[1]}\`.**`);
    }
  });

  it('link to a custom runbook', () => {
    const own = watched({ runbookUrl: 'https://wiki.example/synkti' });
    for (const { AlarmDescription } of alarms(own)) expect(AlarmDescription).toContain('https://wiki.example/synkti#');
  });

  it('use the metrics of the functions if there is no load balancer', () => {
    const work = watched({}, { workload: worker });
    const counted: MetricName = 'EmptySlots';
    work.hasResourceProperties('AWS::CloudWatch::Alarm', {
      Namespace: 'Synkti',
      MetricName: counted,
      Dimensions: [
        { Name: 'cluster', Value: 'web' },
        { Name: 'service', Value: 'synkti' },
      ],
      TreatMissingData: 'breaching',
    });
    work.resourceCountIs('AWS::CloudWatch::Alarm', 5);
    work.resourceCountIs('AWS::CloudWatch::Dashboard', 1);
  });

  it('evaluate at most one day, the limit of CloudWatch', () => {
    for (const { Properties } of Object.values(template.findResources('AWS::CloudWatch::Alarm'))) {
      const periods = JSON.stringify(Properties).matchAll(/"Period":(\d+)/g);
      for (const [, seconds] of periods) {
        expect(Number(seconds) * Properties.EvaluationPeriods).toBeLessThanOrEqual(86_400);
      }
    }
  });
});

describe('dashboard', () => {
  const [dashboard] = Object.values(usual.findResources('AWS::CloudWatch::Dashboard'));
  const text = JSON.stringify(dashboard?.Properties.DashboardBody).replaceAll('\\', '');

  it("has its sections in the order of an operator's questions", () => {
    // The line break after each heading is an `n`, because `text` has no backslashes.
    const headings = [...text.matchAll(/## (.+?)n(?=[A-Z`])/g)].map(([, heading]) => heading);
    expect(headings).toEqual([
      'Health',
      'Versions',
      'Utilization',
      'Losses',
      'Replacements',
      'Cost',
      'Fallback functions',
    ]);
  });

  it('has full rows, and at most 50 metrics to stay in the free tier', () => {
    const metrics = [...text.matchAll(/"(?:AWS\/\w+|Synkti)","\w+"/g)];
    expect(metrics.length).toBeGreaterThan(25);
    expect(metrics.length).toBeLessThanOrEqual(50);
    const places = [...text.matchAll(/"width":(\d+),"height":\d+,"x":(\d+)/g)];
    expect(places.length).toBeGreaterThan(15);
    for (const [, width, x] of places) expect(Number(x) + Number(width)).toBeLessThanOrEqual(24);
  });

  it('shows the targets, the load, and the changes of a cluster that scales', () => {
    const props = { capacity: { min: 2, max: 20 }, scaling: Scaling.concurrency(8) };
    const [scaled] = Object.values(watched({}, props).findResources('AWS::CloudWatch::Dashboard'));
    const body = JSON.stringify(scaled?.Properties.DashboardBody);
    for (const part of ['From 2 to 20 nodes. Target per node: concurrency 8.', 'LoadPercent', 'sizeChange.reason']) {
      expect(body).toContain(part);
      expect(text).not.toContain(part);
    }
  });

  it('states the limit of vCPUs, which can keep a cluster below its maximum of nodes', () => {
    const capacity = { min: 0, max: 20, totalVCpuMax: 8, largestTask: { cpus: 4, memory: Size.gibibytes(8) } };
    const props = { capacity, scaling: Scaling.queue(), workload: Workload.tasks({ processes: true }) };
    expect(JSON.stringify(watched({}, props).findResources('AWS::CloudWatch::Dashboard'))).toContain(
      'From 0 to 20 nodes, with at most 8 vCPUs in total.',
    );
  });

  it('shows the queue of a workload for tasks, also if the app adds it later', () => {
    const { stack, vpc } = newStack();
    const cluster = new SynktiCluster(stack, 'Web', { vpc, workload: WEB, monitoring: { dashboard: true } });
    cluster.addWorkload(Workload.tasks({ processes: true }));
    for (const one of [withTasks, Template.fromStack(stack)]) {
      expect(named(one).filter((name) => name === 'WaitingTasks')).toHaveLength(1);
    }
    expect(named(usual)).not.toContain('WaitingTasks');
  });

  it('makes the reconciler write its metrics, and changes neither the spec nor the nodes', () => {
    const without = watched({ dashboard: false });
    expect(JSON.stringify(usual.toJSON()).match(/SYNKTI_DASHBOARD/g)).toHaveLength(1);
    expect(JSON.stringify(without.toJSON())).not.toContain('SYNKTI_DASHBOARD');
    for (const type of ['AWS::SSM::Parameter', 'AWS::EC2::LaunchTemplate']) {
      expect(usual.findResources(type)).toEqual(without.findResources(type));
    }
  });

  it('can be the only option, and includes the queries', () => {
    const { template: plain } = synth({ deployment: { serverErrorAlarm: false } });
    for (const type of ['Alarm', 'Dashboard']) plain.resourceCountIs(`AWS::CloudWatch::${type}`, 0);
    plain.resourceCountIs('AWS::Logs::QueryDefinition', 0);
    watched({ queries: false }).resourceCountIs('AWS::Logs::QueryDefinition', 0);
    synth({ monitoring: { queries: true } }).template.resourceCountIs('AWS::Logs::QueryDefinition', 2);
  });
});

describe('monitored metrics', () => {
  it('exist in the functions', () => {
    const names = named(usual);
    expect(names.length).toBeGreaterThan(15);
    for (const name of names) expect(Object.keys(METRICS)).toContain(name);
    const { cluster } = synth();
    const own = [cluster.metricEmptySlots(), cluster.metricServingSlots(), cluster.metricFallbackActions()];
    for (const metric of own) expect(Object.keys(METRICS)).toContain((metric as cloudwatch.Metric).metricName);
  });

  it('include all metrics of the functions except five, and those of relays and zone shares', () => {
    const names = [...named(usual), ...named(withTasks), ...RELAY, 'ExcessNodes'];
    const left = Object.keys(METRICS).filter((name) => !names.includes(name));
    expect(left.sort()).toEqual([
      'DesiredSlots',
      'FallbackNotNeeded',
      'InvalidMessages',
      'LeaseExpired',
      'LoadPercent',
    ]);
  });

  it('include only logged fields in queries', () => {
    const queries = Object.values(usual.findResources('AWS::Logs::QueryDefinition'));
    const incidents = queries.find(({ Properties }) => Properties.Name === 'Synkti/web/Incidents');
    const code = ['core/fallback/termination-metrics.ts', 'core/drain/steps.ts', 'lambda/queue.ts']
      .map((path) => readFileSync(join(DOCS, '..', path), 'utf8'))
      .join();
    const [fields = ''] = String(incidents?.Properties.QueryString).split('\n');
    for (const field of fields.replace('fields @timestamp, ', '').split(', ')) expect(code).toContain(field);
  });

  it('are in docs/metrics.md', () => {
    for (const name of Object.keys(METRICS)) expect(read('metrics.md')).toContain(`\`${name}\``);
  });
});

it('names only existing commands in the runbook', () => {
  const help = read('cli.md');
  const code = readdirSync(join(DOCS, '../lib'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .map((file) => readFileSync(join(DOCS, '../lib', file), 'utf8'))
    .join();
  // In the runbook and on the dashboard.
  const reported = [...`${read('runbook.md')}${code}`.matchAll(/synkti ([a-z]+)(?= (?:--cluster|ID|--)|`)/g)];
  expect(reported.length).toBeGreaterThan(10);
  for (const [, command] of reported) expect(help).toContain(`synkti ${command}`);
});

it('names the missing load balancer in the error', () => {
  expect(() => synth({ workload: worker }).cluster.metricHealthyNodes()).toThrow(/Set the port of its first workload/);
});

describe('the alarm for too few nodes, with a minimum of 0', () => {
  const capacity = { min: 0, max: 2, schedule: [{ min: 2, start: '08:00', end: '18:00' }] };
  const found = alarms(watched({}, { capacity, scaling: Scaling.cpu(60) })).find(
    (alarm) => anchorOf(alarm) === 'too-few-healthy-nodes',
  );
  const { Expression = '' } = (found?.Metrics?.[0] ?? {}) as { readonly Expression?: string };

  it("tolerates one period without the reconciler's metrics, and names the time of the others", () => {
    expect(found).toMatchObject({
      EvaluationPeriods: 4,
      DatapointsToAlarm: 3,
      AlarmDescription: expect.stringContaining('for 15 minutes'),
    });
  });

  it.each<readonly [string, Record<string, number>, number]>([
    ['at night', { wanted: 0, serving: 0 }, 0],
    ['while the last node drains', { wanted: 0, serving: 0, healthy: 0 }, 0],
    ['without a target', { wanted: 2, serving: 0 }, 1],
    ['with only unhealthy targets', { wanted: 2, serving: 2, healthy: 0 }, 1],
    ['with a healthy node', { wanted: 2, serving: 1, healthy: 1 }, 0],
    ['without requests', { wanted: 2, serving: 2 }, 0],
  ])('has the right value %s', (_, values, expected) => {
    const parsed = parseExpression(Expression);
    expect(parsed.ok && parsed.value.formula((id) => values[id] ?? null)).toBe(expected);
  });
});
