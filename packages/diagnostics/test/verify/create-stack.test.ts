/** The failures of the stack of `synkti verify-aws`, with scripted responses of AWS. */

import { startAccount } from '@synkti/aws/test/scripted-account';
import { openSession } from '@synkti/client';
import { expect, it } from 'vitest';
import { createStack } from '../../src/verify/stack.ts';

it.each([
  [
    'User: ada is not authorized to perform: iam:CreateRole on resource: r',
    'UserError',
    /iam:CreateRole.*\n.*--permissions$/,
  ],
  ['Cannot exceed quota for RolesPerAccount', 'AwsFailure', /Role \(AWS::IAM::Role\): Cannot exceed quota/],
])('explains a creation that fails with "%s"', async (reason, name, message) => {
  const { aws } = await startAccount({
    making: ['DELETE_IN_PROGRESS'],
    events: [['Role', 'AWS::IAM::Role', 'CREATE_FAILED', reason]],
  });
  const session = await openSession({ region: 'us-east-1', endpoint: aws.endpoint }, {});
  try {
    const created = createStack(session, {}, 'run', new AbortController().signal);
    await expect(created).rejects.toMatchObject({ name, message: expect.stringMatching(message) });
  } finally {
    session.close();
    await aws.close();
  }
});
