/** Synthesizes the apps that `synkti init` writes, and compares the tutorials with them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { aws_ec2, CfnOutput, Duration, Size, Stack } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { expect, it } from 'vitest';
import { FileSource, LoadBalancing, Scaling, SynktiCluster, Workload } from '../../lib/index.ts';
import { idleCost, sumOf, usdText } from './cost.ts';
import { messages, newApp } from './synth.ts';

const APPS = join(import.meta.dirname, '../../examples/init');
const source = (name: string): string => readFileSync(join(APPS, name), 'utf8');
const page = (name: string): string => readFileSync(join(import.meta.dirname, '../../docs', name), 'utf8');

const ENV = { CDK_DEFAULT_ACCOUNT: '111122223333', CDK_DEFAULT_REGION: 'us-east-1' };
/** No Region has more zones than this one. */
const ZONES = [...'abcdef'].map((letter) => `us-east-1${letter}`);
/** The CDK's lookup also returns the Local Zones and Wavelength Zones that an account has enabled. */
const LOOKED_UP = [...ZONES, 'us-east-1-bos-1a', 'us-east-1-wl1-bos-wlz-1'];

const stacks = new Map<string, Stack>();

function stackOf(name: string): Stack {
  const context = { 'availability-zones:account=111122223333:region=us-east-1': LOOKED_UP };
  const cdk = {
    newApp: () => newApp({ context }),
    process: { env: ENV },
    CfnOutput,
    Duration,
    Size,
    Stack,
    ec2: aws_ec2,
  };
  const names = { ...cdk, FileSource, LoadBalancing, Scaling, SynktiCluster, Workload };
  const body = source(name)
    .replaceAll(/^import .*$/gm, '')
    .replace('new App()', 'newApp()')
    .replace("'server'", JSON.stringify(join(APPS, 'server')));
  const stack =
    stacks.get(name) ?? new Function(...Object.keys(names), `${body}\nreturn stack;`)(...Object.values(names));
  stacks.set(name, stack);
  return stack;
}

it.each([
  ['web-service.md', 'js', 'server/server.mjs'],
  ['web-service.md', 'ts', 'service.ts'],
])('shows in %s the %s of %s', (name, language, file) => {
  expect(page(name)).toContain(`\`\`\`${language}\n${source(file)}\`\`\``);
});

it('has the same stack and network in the app with GPUs', () => {
  const startOf = (name: string) => source(name).split(/^ {2}capacity:/m)[0];
  expect(startOf('gpu-tasks.ts')).toBe(startOf('tasks.ts'));
});

it.each(['tasks.ts', 'gpu-tasks.ts'])('has no message for %s, whose cluster scales to zero', (name) => {
  expect(messages(stackOf(name))).toEqual([]);
  const template = Template.fromStack(stackOf(name));
  const [parameter] = Object.values(
    template.findResources('AWS::SSM::Parameter', { Properties: { Name: '/synkti/training/spec' } }),
  );
  const spec = JSON.stringify(parameter?.Properties.Value).replaceAll('\\', '');
  expect(spec).toMatch(/"desired":0\b/);
  expect(spec).toMatch(/"scaling":\{[^{}]*"min":0\b/);
  template.resourceCountIs('AWS::EC2::NatGateway', 0);
});

it.each(['tasks.ts', 'gpu-tasks.ts', 'service.ts'])(
  'gives %s a subnet in each zone, but not in Local Zones',
  (name) => {
    const template = Template.fromStack(stackOf(name));
    const subnets = Object.values(template.findResources('AWS::EC2::Subnet')).map(({ Properties }) => Properties);
    // The addresses depend only on a zone's position, so an additional zone replaces no subnet.
    expect(subnets).toMatchObject(
      ZONES.map((zone, i) => ({ AvailabilityZone: zone, CidrBlock: `10.0.${16 * i}.0/20` })),
    );
    const spec = JSON.stringify(template.findResources('AWS::SSM::Parameter'));
    expect([...new Set(spec.match(/us-east-1[a-z]\b/g))]).toEqual(ZONES);
    // With too many pools, the construct would leave out this size first.
    if (name === 'tasks.ts') expect(spec).toContain('m7i.xlarge');
  },
);

it('warns only of plain HTTP for service.ts', () => {
  expect(messages(stackOf('service.ts'))).toEqual([expect.stringContaining('HTTP')]);
});

it('has a cluster for tasks that only its own nodes can reach, and that costs less than $5 a month while it is idle', () => {
  const template = Template.fromStack(stackOf('tasks.ts'));
  template.allResourcesProperties('AWS::EC2::Subnet', { MapPublicIpOnLaunch: true });
  const groups = JSON.stringify(template.findResources('AWS::EC2::SecurityGroup'));
  expect(groups).not.toContain('SecurityGroupIngress');
  for (const { Properties } of Object.values(template.findResources('AWS::EC2::SecurityGroupIngress'))) {
    expect(Properties.SourceSecurityGroupId).toEqual(Properties.GroupId);
  }

  const lines = idleCost(template.toJSON().Resources);
  expect(sumOf(lines)).toBeLessThan(5);
  const rows = lines.map(({ what, how, usd }) => `| ${what} | ${how} | ${usdText(usd)} |`).join('\n');
  expect(page('design/costs.md')).toContain(rows);
  expect(page('cost.md')).toContain(`costs **${usdText(sumOf(lines))}** in a month without tasks`);
});
