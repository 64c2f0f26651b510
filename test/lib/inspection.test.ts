/** Who can look into tasks, according to IAM's simulator. */

import {
  answerPrefix,
  bellKey,
  claimKey,
  copyKey,
  INSPECTION,
  requestPrefix,
} from '@synkti/core/tasks/inspection/protocol';
import { DATA_BUCKETS, violatedRule } from '@synkti/core/tasks/rules';
import { FULL_SPEC } from '@synkti/core/test/tasks/worker/samples';
import { aws_iam as iam } from 'aws-cdk-lib';
import { expect, it } from 'vitest';
import { Workload } from '../../lib/index.ts';
import { BUCKET, isAllowed, policyOf } from './iam.ts';
import { synth } from './synth.ts';

const lab = synth({ workload: Workload.tasks({ inspection: true }) });
for (const grant of ['grantInspectTasks', 'grantSubmit', 'grantRead'] as const) {
  lab.cluster[grant](new iam.Role(lab.stack, grant, { assumedBy: new iam.AccountRootPrincipal() }));
}
const KEYS = [bellKey('i-1'), `${requestPrefix('i-1')}a`, claimKey('a'), copyKey('a'), `${answerPrefix('a')}0`];

async function rights(who: string, key: string): Promise<string> {
  const policy = policyOf(who, lab.template);
  const found: string[] = [];
  for (const verb of ['Get', 'Put', 'Delete']) {
    if (await isAllowed(['', `s3:${verb}Object`, `${BUCKET}/${key}`], policy)) found.push(verb);
  }
  if (await isAllowed(['', 's3:ListBucket', BUCKET, { 's3:prefix': key }], policy)) found.push('List');
  return found.join(' ');
}

it.each([
  ['grantSubmit', ''],
  ['grantRead', 'List'],
  ['grantInspectTasks', 'Get Put Delete List'],
  ['NodePolicy', 'Get Put List'],
])('%s has these rights to requests and answers: "%s"', async (who, expected) => {
  for (const key of KEYS) expect(await rights(who, key), key).toBe(expected);
});

it('grantInspectTasks reads tasks, but submits and cancels none', async () => {
  for (const key of ['tasks/open/a', 'tasks/lease/a']) expect(await rights('grantInspectTasks', key)).toBe('Get List');
  expect(await rights('grantInspectTasks', 'slots/0.json')).toBe('');
});

it('a submitter cannot have the node fetch the answers as data', () => {
  const task = { ...FULL_SPEC, work: { kind: 'process', command: ['a'] }, data: [`s3://own/${INSPECTION}`] } as const;
  expect(violatedRule(task, { environment: { [DATA_BUCKETS]: '' } }, 'own')).toContain('does not offer to tasks');
});

it('requests and answers expire, and a cluster without the option has no trace of it', () => {
  const [bucket] = Object.values(lab.template.findResources('AWS::S3::Bucket'));
  const rule = { Prefix: INSPECTION, ExpirationInDays: 1, NoncurrentVersionExpiration: { NoncurrentDays: 1 } };
  expect(bucket?.Properties.LifecycleConfiguration.Rules).toContainEqual({ ...rule, Status: 'Enabled' });
  expect(JSON.stringify(synth({ workload: Workload.tasks({ inspection: false }) }).template)).not.toMatch(
    /inspection/i,
  );
});
