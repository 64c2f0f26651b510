/** Synthesizes the app of docs/first-task.md as it is written there. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { aws_ec2, Size, Stack } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { expect, it } from 'vitest';
import { Scaling, SynktiCluster, Workload } from '../../lib/index.js';
import { idleCost, sumOf, usdText } from './cost.js';
import { messages, newApp } from './synth.js';

const page = (name: string): string => readFileSync(join(import.meta.dirname, '../../docs', name), 'utf8');

function tutorialStack(): Stack {
  const code = /^```ts\n([\s\S]*?)^```/m.exec(page('first-task.md'))?.[1] ?? '';
  const names = { newApp, Size, Stack, ec2: aws_ec2, Scaling, SynktiCluster, Workload };
  const body = code.replaceAll(/^import .*$/gm, '').replace('new App()', 'newApp()');
  return new Function(...Object.keys(names), `${body}\nreturn stack;`)(...Object.values(names));
}

it('has an app without any message', () => {
  expect(messages(tutorialStack())).toEqual([]);
});

it('has a cluster that only its own nodes can reach, and that costs less than $5 a month while it is idle', () => {
  const template = Template.fromStack(tutorialStack());
  template.allResourcesProperties('AWS::EC2::Subnet', { MapPublicIpOnLaunch: true });
  const groups = JSON.stringify(template.findResources('AWS::EC2::SecurityGroup'));
  expect(groups).not.toContain('SecurityGroupIngress');
  for (const { Properties } of Object.values(template.findResources('AWS::EC2::SecurityGroupIngress'))) {
    expect(Properties.SourceSecurityGroupId).toEqual(Properties.GroupId);
  }

  const lines = idleCost(template.toJSON().Resources);
  expect(sumOf(lines)).toBeLessThan(5);
  const rows = lines.map(({ what, how, usd }) => `| ${what} | ${how} | ${usdText(usd)} |`).join('\n');
  expect(page('cost.md')).toContain(rows);
  expect(page('cost.md')).toContain(`costs **${usdText(sumOf(lines))}** in a month without tasks`);
});
