/** The clean-up of `synkti verify-aws` with scripted responses of AWS. */

import { jsonError, queryError, type Reply, startScriptedAws } from '@synkti/aws/test/scripted-aws';
import { openSession } from '@synkti/client';
import { cleanUp, TAG } from '@synkti/diagnostics/experiments';
import { expect, it } from 'vitest';

const PACE = { pollMs: 1, settleMs: 1, lagMs: 0, bootMs: 1, quietMs: 1 };

it('empties the bucket of a stack whose events no longer show it', async () => {
  let isThere = true;
  let isFull = true;
  const aws = await startScriptedAws(({ service, action, body }): Reply => {
    const query = (inside: string): Reply => ({
      body: `<${action}Response><${action}Result>${inside}</${action}Result></${action}Response>`,
    });
    if (service === 's3') {
      if (action === 'POST' && body.includes('<Key>clock-0</Key>')) isFull = false;
      const objects = isFull ? '<Contents><Key>clock-0</Key></Contents>' : '';
      return { body: action === 'GET' ? `<ListBucketResult>${objects}</ListBucketResult>` : '<DeleteResult/>' };
    }
    switch (action) {
      case 'DeleteParameter':
        return jsonError(400, 'ParameterNotFound');
      case 'DescribeInstances':
        return { body: '<DescribeInstancesResponse><reservationSet/></DescribeInstancesResponse>' };
      case 'DescribeStacks':
        return isThere
          ? query(
              `<Stacks><member><StackStatus>DELETE_FAILED</StackStatus><Tags><member><Key>${TAG}</Key><Value>run</Value></member></Tags></member></Stacks>`,
            )
          : {
              status: 400,
              body: '<ErrorResponse><Error><Code>ValidationError</Code><Message>Stack does not exist</Message></Error></ErrorResponse>',
            };
      case 'DescribeStackEvents':
        return query(
          '<StackEvents><member><LogicalResourceId>Bucket</LogicalResourceId><PhysicalResourceId>the-bucket</PhysicalResourceId><ResourceType>AWS::S3::Bucket</ResourceType><ResourceStatus>DELETE_FAILED</ResourceStatus></member></StackEvents>',
        );
      case 'DescribeStackResources':
        return query(
          '<StackResources><member><LogicalResourceId>Bucket</LogicalResourceId><PhysicalResourceId>the-bucket</PhysicalResourceId><ResourceType>AWS::S3::Bucket</ResourceType><ResourceStatus>DELETE_FAILED</ResourceStatus></member></StackResources>',
        );
      case 'DeleteStack':
        isThere = isFull;
        return query('');
      default:
        return queryError(500, `no scripted response for ${action}`);
    }
  });
  const session = await openSession({ region: 'us-east-1', endpoint: aws.endpoint }, {});
  try {
    await cleanUp(session, PACE);
    expect(isThere).toBe(false);
  } finally {
    session.close();
    await aws.close();
  }
});
