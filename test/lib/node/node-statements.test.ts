import { nodeStatements } from '@synkti/diagnostics/test/internals';
import { expect, it } from 'vitest';
import { EPOCH, ec2, policyOf } from '../iam.ts';
import { SUBNETS } from '../synth.ts';

it('lets synkti verify-aws test exactly the statements that allow nodes to launch', () => {
  const policy = policyOf('NodePolicy');
  const types = policy.find(({ Sid }) => Sid === 'LaunchInstance')?.Condition?.StringEquals?.['ec2:InstanceType'];
  const statements = nodeStatements({
    all: (kind) => ec2(`${kind}/*`),
    template: ec2('launch-template/lt-0123456789abcdef0'),
    subnets: SUBNETS.map((id) => `arn:aws:ec2:eu-west-1:*:subnet/${id}`),
    securityGroup: ec2('security-group/sg-0123456789abcdef0'),
    image: 'arn:aws:ec2:eu-west-1::image/*',
    nodeRole: 'arn:aws:iam::111122223333:role/test',
    cluster: 'web',
    clusterUid: EPOCH,
    instanceTypes: [types ?? []].flat(),
  });
  expect(statements).toEqual(policy.slice(0, statements.length));
  const others = policy.slice(statements.length).flatMap(({ Action }) => Action);
  expect(others.filter((action) => /CreateFleet|RunInstances|PassRole/.test(action))).toEqual([]);
});
