import { EC2Client } from '@aws-sdk/client-ec2';
import { expect, it } from 'vitest';
import { serviceUrl } from '../hosts.ts';

it.each([
  'eu-west-1',
  'us-gov-west-1',
  'cn-north-1',
  'eusc-de-east-1',
  'us-iso-east-1',
  'us-isob-east-1',
  'us-isof-south-1',
  'eu-isoe-west-1',
])('has the domain of the SDK in %s', (Region) => {
  const { url } = new EC2Client({ region: Region }).config.endpointProvider({ Region });
  expect(serviceUrl('ec2', Region)).toBe(url.origin);
});
