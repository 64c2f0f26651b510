import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { aws_sns as sns } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { type MonitoringOptions, SynktiCluster } from '../../lib/index.ts';
import { dashboardCost, monthlyCost, NODES, PRICE, QUIET, STANDING, sumOf, usdText } from './cost.ts';
import { newStack, WEB } from './synth.ts';

const read = (page: string) => readFileSync(join(import.meta.dirname, `../../docs/${page}.md`), 'utf8');
const PAGE = read('design/costs');

/** For a cluster of six nodes, without its VPC. */
function resourcesWith(options: MonitoringOptions): Readonly<Record<string, { readonly Type: string }>> {
  const { stack, vpc } = newStack();
  const alarmTopic = sns.Topic.fromTopicArn(stack, 'Topic', 'arn:aws:sns:eu-west-1:1:t');
  new SynktiCluster(stack, 'Web', {
    vpc,
    workload: WEB,
    clusterName: 'web',
    capacity: { desired: NODES },
    monitoring: { alarmTopic, ...options },
  });
  const all: Record<string, { Type: string }> = Template.fromStack(stack).toJSON().Resources;
  return Object.fromEntries(Object.entries(all).filter(([id]) => id.startsWith('Web')));
}

describe('cost of monitoring for six nodes', () => {
  const everything = resourcesWith({ dashboard: true });
  const lines = monthlyCost(everything);
  const saved = (STANDING.length - QUIET.length) * PRICE.metric;

  it('is at most $15 per month with all options and many interruptions', () => {
    expect(sumOf(lines)).toBeLessThanOrEqual(15);
    expect(sumOf(lines)).toBeGreaterThan(5);
  });

  it('matches docs/cost.md', () => {
    const page = PAGE.replaceAll(/[\s]+/g, ' ').replaceAll(/\|( :?-+:? \|)+ /g, '');
    for (const { what, how, usd } of lines) expect(page).toContain(`| ${what} | ${how} | ${usdText(usd)} |`);
    expect(page).toContain(`| **Total** | | **${usdText(sumOf(lines))}** |`);
    const bare = sumOf(monthlyCost(resourcesWith({ alarms: false })));
    expect(page).toContain(`In a quiet month, the total is about ${usdText(sumOf(lines) - saved)}`);
    expect(page).toContain(`Without alarms and dashboard, it is about ${usdText(bare - saved)}`);
    for (const usd of [sumOf(lines), sumOf(lines) - saved, bare - saved]) expect(read('cost')).toContain(usdText(usd));
  });

  it('grows by at most $3 for the metrics of a dashboard', () => {
    const section = PAGE.slice(PAGE.indexOf('## The metrics of the dashboard')).replaceAll(/ +/g, ' ');
    const rows = [...dashboardCost(), { what: '**Total**', usd: sumOf(dashboardCost()) }];
    for (const { what, usd } of rows) {
      expect(section.split('\n').find((row) => row.startsWith(`| ${what} |`))).toContain(usdText(usd));
    }
    expect(sumOf(dashboardCost())).toBeLessThanOrEqual(3);
  });

  it('covers all resources', () => {
    expect(Object.keys(everything)).toHaveLength(80);
  });

  it('is unknown for an unknown resource type', () => {
    const more = { ...everything, Other: { Type: 'AWS::RDS::DBCluster' } };
    expect(() => monthlyCost(more)).toThrow(/AWS::RDS::DBCluster/);
  });
});
