import { expect, it } from 'vitest';
import { hasRole, proxyBypass, withImageVariables } from '../../roles/variables.ts';

const IMDS = 'AWS_EC2_METADATA_SERVICE_ENDPOINT=http://token.synkti.internal:1234';
const ECS = 'AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/v2/credentials/token';
const DISABLED = 'AWS_EC2_METADATA_DISABLED';

it('changes only containers with a role', () => {
  expect([[IMDS], [ECS], ['AWS_EC2_METADATA_SERVICE_ENDPOINT=http://other:80']].map(hasRole)).toEqual([
    true,
    true,
    false,
  ]);
  expect(withImageVariables([IMDS, 'A=b=c\nd', 'EMPTY='], ['PATH=/bin'])).toEqual([IMDS, 'A=b=c\nd', 'EMPTY=']);
});

it("removes the switch for the metadata service only if that is the agent's", () => {
  expect(withImageVariables([IMDS], [`${DISABLED}=true`])).toEqual([IMDS, DISABLED]);
  expect(withImageVariables([`${DISABLED}=false`, IMDS], [])).toEqual([IMDS, DISABLED]);
  expect(withImageVariables([`${DISABLED}=true`, ECS], [])).toEqual([`${DISABLED}=true`, ECS]);
});

it('exempts the agent from the proxy of a workload or its image, and keeps their exemptions', () => {
  const exempt = (hosts: string) => [`NO_PROXY=${hosts}`, `no_proxy=${hosts}`];
  expect(withImageVariables([IMDS, 'HTTP_PROXY=p'], ['NO_PROXY=db'])).toEqual([
    ...[IMDS, 'HTTP_PROXY=p', ...exempt('db,.synkti.internal')],
  ]);
  expect(withImageVariables([IMDS, ECS], ['all_proxy=p', 'no_proxy=.synkti.internal'])).toEqual([
    ...[IMDS, ECS, ...exempt('.synkti.internal,169.254.170.2')],
  ]);
  const variables = { AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: '/', http_proxy: 'p', NO_PROXY: '*', no_proxy: 'db' };
  expect(proxyBypass(variables)).toEqual({ NO_PROXY: '*', no_proxy: 'db,169.254.170.2' });
});
