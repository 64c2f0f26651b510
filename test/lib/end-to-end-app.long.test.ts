import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Template } from 'aws-cdk-lib/assertions';
import { afterAll, expect, it } from 'vitest';
import { CLUSTERS, endToEndStacks } from './end-to-end-app.ts';

const folder = mkdtempSync(join(tmpdir(), 'synkti-end-to-end-'));
afterAll(() => rmSync(folder, { recursive: true }));
const stacks = endToEndStacks(folder);
const propertiesOf = (name: keyof typeof stacks, type: string) =>
  Object.values(Template.fromStack(stacks[name].stack).findResources(type)).map(({ Properties }) => Properties);

it('the service of the end-to-end test admits nothing from the Internet, and has no NAT gateway', () => {
  const rules = [
    ...propertiesOf('web', 'AWS::EC2::SecurityGroup').flatMap((group) => group.SecurityGroupIngress ?? []),
    ...propertiesOf('web', 'AWS::EC2::SecurityGroupIngress'),
  ];
  expect(rules.length).toBeGreaterThan(1);
  expect(JSON.stringify(rules)).not.toMatch(/0\.0\.0\.0\/0|::\/0/);
  expect(propertiesOf('web', 'AWS::ElasticLoadBalancingV2::LoadBalancer')).toMatchObject([{ Scheme: 'internal' }]);
  expect(propertiesOf('web', 'AWS::EC2::NatGateway')).toEqual([]);
});

it("the timer and FIS can change only the run's own resources", () => {
  const roles = propertiesOf('timer', 'AWS::IAM::Role');
  expect(roles.map(({ PermissionsBoundary }) => PermissionsBoundary)).toEqual(
    Array(2).fill(expect.stringContaining('limit')),
  );
  const statements = roles.flatMap(({ Policies }) => Policies[0].PolicyDocument.Statement);
  const unlimited = statements.filter(
    ({ Resource, Condition }) =>
      String(Condition?.StringEquals['aws:ResourceTag/synkti:cluster']) !== String(CLUSTERS) &&
      !/e2e-abc123-|"Log\w+","Arn"/.test(JSON.stringify(Resource)),
  );
  expect(unlimited.flatMap(({ Action }) => Action).filter((action) => !/:(Describe|List)/.test(action))).toEqual([]);
  expect(unlimited.length).toBeLessThan(statements.length);
});
