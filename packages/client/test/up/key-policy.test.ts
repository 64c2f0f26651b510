import { expect, it } from 'vitest';
import { type KeyAccess, keyAccess } from '../../src/up/key-policy.ts';

const [account, region] = ['111122223333', 'eu-west-1'];
const allow = (AWS: string, more: object = {}) => ({ Effect: 'Allow', Principal: { AWS }, Action: 'kms:*', ...more });
const ROOT = allow(`arn:aws:iam::${account}:root`);
const ESSENTIAL = ['kms:CreateGrant', 'kms:Decrypt', 'kms:GenerateDataKey*'];
const FOR_GRANTS = { Condition: { Bool: { 'kms:GrantIsForAWSResource': true } } };
const viaService = (operator: string, service: string) => [
  allow('*', { Condition: { [operator]: { 'kms:ViaService': service } } }),
];
const throughEc2 = (service: string) =>
  allow('*', {
    Action: [...ESSENTIAL, 'kms:DescribeKey', 'kms:ReEncrypt*'],
    Condition: { StringEquals: { 'kms:CallerAccount': account }, StringLike: { 'kms:ViaService': service } },
  });

it.each<[string, unknown, without: KeyAccess, withIamPolicy: KeyAccess]>([
  ['the default policy', ROOT, 'refused', 'allowed'],
  ['all principals through EC2', [ROOT, throughEc2('ec2.*.amazonaws.com')], 'allowed', 'allowed'],
  ['all principals through S3', [throughEc2('s3.*.amazonaws.com')], 'unclear', 'unclear'],
  ['too few actions', [allow('*', { Action: ESSENTIAL })], 'unclear', 'unclear'],
  ['the exact service', viaService('StringEquals', `ec2.${region}.amazonaws.com`), 'allowed', 'allowed'],
  ['a wildcard under StringEquals', viaService('StringEquals', 'ec2.*.amazonaws.com'), 'unclear', 'unclear'],
  ['a service in capitals', viaService('StringLike', 'EC2.*.amazonaws.com'), 'unclear', 'unclear'],
  ['the condition of grants on all actions', [allow('*', FOR_GRANTS)], 'unclear', 'unclear'],
  [
    'the condition of grants on grants',
    [allow('*', FOR_GRANTS), allow('*', { Action: ['kms:De*', 'kms:Generate*', 'kms:ReEncrypt*'] })],
    'allowed',
    'allowed',
  ],
  ['only administrators', [allow(`arn:aws:iam::${account}:role/admin`)], 'refused', 'refused'],
  ['no grants', [allow('*', { Action: ['kms:Decrypt', 'kms:Generate*'] })], 'refused', 'refused'],
  [
    'an organization',
    [allow('*', { Condition: { StringEquals: { 'aws:PrincipalOrgID': 'o-1' } } })],
    'unclear',
    'unclear',
  ],
  ['a denial', [allow('*'), { ...ROOT, Effect: 'Deny' }], 'unclear', 'unclear'],
  ['another denial', [allow('*'), { ...ROOT, Effect: 'Deny', Action: 'kms:Disable*' }], 'allowed', 'allowed'],
  ['an unknown form', 7, 'unclear', 'unclear'],
])('judges a key policy with %s', (_, Statement, ...expected) => {
  const judge = (hasIamPolicy: boolean) => keyAccess(JSON.stringify({ Statement }), { account, region, hasIamPolicy });
  expect([false, true].map(judge)).toEqual(expected);
});
