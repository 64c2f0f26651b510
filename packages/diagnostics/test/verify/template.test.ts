import { expect, it } from 'vitest';
import { ALL, chosenExperiments, estimate } from '../../src/verify/experiments.ts';
import { permissionsFor } from '../../src/verify/permissions.ts';
import { principalOf, templateFor, type VerifyEnvironment } from '../../src/verify/template.ts';

const place: VerifyEnvironment = {
  partition: 'aws',
  account: '123456789012',
  region: 'us-east-1',
  caller: 'arn:aws:iam::123456789012:user/ada',
  vpcId: 'vpc-0123456789abcdef0',
  subnetIds: ['subnet-0123456789abcdef0', 'subnet-0123456789abcdef1'],
  clientAddress: '192.0.2.7',
};
const resourcesOf = (names: readonly string[]): string[] =>
  Object.keys((templateFor(place, 'run', chosenExperiments(names)) as { Resources: object }).Resources);

it('creates only what the chosen experiments need', () => {
  expect(resourcesOf(['clock'])).toEqual(['Bucket']);
  expect(resourcesOf(['lag'])).toEqual(['First', 'InstanceRole', 'Profile', 'Group', 'Template']);
  expect(resourcesOf([])).toContain('Balancer');
});

it('lets only the caller assume its roles', () => {
  expect(principalOf(place.caller)).toBe(place.caller);
  expect(principalOf('arn:aws:sts::123456789012:assumed-role/Admin/ada')).toBe('arn:aws:iam::123456789012:role/*Admin');
});

it('estimates more for a load balancer, which AWS bills by the hour', () => {
  expect(estimate(['parameters']).usd).toBe(0);
  expect(estimate(['balancer']).usd).toBeGreaterThan(estimate(ALL.filter((name) => name !== 'balancer')).usd);
});

it('names the experiments when one is unknown', () => {
  expect(() => chosenExperiments(['tokenz'])).toThrow(
    /^Unknown experiment "tokenz"\. Use --only with one or more of: parameters, clock, /,
  );
});

it.each(ALL)('has an SSM parameter for %s only if the policy may read it', (name) => {
  const reads = JSON.stringify(templateFor(place, 'run', [name])).includes('AWS::SSM::Parameter::Value');
  expect(reads).toBe(JSON.stringify(permissionsFor([name])).includes('"ssm:GetParameters"'));
});
