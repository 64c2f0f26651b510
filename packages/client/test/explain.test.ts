import { AwsFailure, explain } from '@synkti/aws/explain';
import { rememberCall } from '@synkti/aws/failed-call';
import { deniedAction } from '@synkti/aws/failure';
import { UserError } from '@synkti/core/text/user-error';
import { describe, expect, it } from 'vitest';
import { openSession } from '../src/account/session.ts';

const AWS = { region: 'eu-central-1', endpoint: null, profile: null };
const LOCAL = { region: 'us-east-1', endpoint: 'http://127.0.0.1:4566', profile: null };
const DESCRIBE = { service: 'ec2', action: 'DescribeInstances', input: {} };

function failed(
  name: string,
  message: string,
  extra: object = {},
  call: Parameters<typeof rememberCall>[1] = DESCRIBE,
) {
  const error = Object.assign(new Error(message), { name }, extra);
  rememberCall(error, call);
  return error;
}

const reported = (error: Error, where: Parameters<typeof explain>[1] = AWS): [string, string] => {
  const { name, message } = explain(error, where);
  return [name, message];
};

describe('an error of AWS in one sentence', () => {
  it.each<[string, Error, string]>([
    [
      'no credentials',
      failed('CredentialsProviderError', 'Could not load credentials from any providers'),
      'No AWS credentials found. Run aws configure',
    ],
    [
      'expired keys',
      failed('ExpiredTokenException', 'The security token included in the request is expired'),
      'have expired',
    ],
    [
      'an SSO session that ended',
      failed('CredentialsProviderError', "Token is expired. To refresh this SSO session run 'aws sso login'"),
      'The SSO session has expired. Run: aws sso login',
    ],
    [
      'unknown keys',
      failed('InvalidClientTokenId', 'The security token included in the request is invalid'),
      'AWS rejected these credentials in eu-central-1',
    ],
    [
      'a wrong secret',
      failed('SignatureDoesNotMatch', 'The request signature we calculated does not match'),
      'Check the secret access key',
    ],
    [
      'a wrong clock',
      failed('SignatureDoesNotMatch', 'Signature expired: 20260117T1000Z is now earlier than'),
      'clock of this machine is wrong',
    ],
    [
      'a region that is not there',
      failed('Error', 'getaddrinfo ENOTFOUND ec2.eu-centrl-1.amazonaws.com', { code: 'ENOTFOUND' }),
      'Cannot find the address of AWS in "eu-central-1"',
    ],
  ])('%s', (_, error, text) => {
    const [name, message] = reported(error);
    expect(name).toBe('UserError');
    expect(message).toContain(text);
    expect(message).not.toMatch(/\n/);
  });

  it('names the variables when keys in the environment have expired, because they have priority over AWS_PROFILE', async () => {
    const env = {
      AWS_REGION: 'us-east-1',
      AWS_ACCESS_KEY_ID: 'AKIA',
      AWS_SECRET_ACCESS_KEY: 'x',
      AWS_SESSION_TOKEN: 'x',
    };
    const session = await openSession({}, { ...env, AWS_PROFILE: 'prod' });
    const { message } = session.explain(failed('ExpiredTokenException', 'The security token is expired'));
    expect(message).toContain('unset AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, and AWS_SESSION_TOKEN.');
    expect(message).not.toContain('aws sso login');
  });

  it('adds the reason of the SDK when a profile needs more than its keys', () => {
    const cycle = 'Detected a cycle attempting to resolve credentials for profile prod.';
    const where = { ...AWS, profile: 'prod' };
    expect(reported(failed('CredentialsProviderError', cycle), where)[1]).toMatch(
      /^Profile "prod" has no credentials\. .* The AWS SDK reports: Detected a cycle/,
    );
  });

  it('exits with code 1 when AWS throttles or times out', () => {
    const throttled = failed('RequestLimitExceeded', 'Request limit exceeded.', { $metadata: { attempts: 4 } });
    expect(explain(throttled, AWS)).toBeInstanceOf(AwsFailure);
    expect(reported(throttled)[1]).toContain(
      'AWS throttled ec2:DescribeInstances (RequestLimitExceeded) in all 4 attempts',
    );
    expect(reported(failed('TimeoutError', 'timed out'))[1]).toBe(
      'AWS in eu-central-1 did not respond in time (TimeoutError). Check your network connection.',
    );
  });

  it('a rehearsal that has ended, and an address that is none', () => {
    const refused = failed('Error', 'connect ECONNREFUSED', { code: 'ECONNREFUSED' });
    expect(reported(refused, LOCAL)).toEqual([
      'UserError',
      expect.stringContaining('Cannot connect to http://127.0.0.1:4566. Check that the rehearsal is running.'),
    ]);
    const page = Object.assign(new SyntaxError('Unexpected token <'), { $response: {} });
    rememberCall(page, DESCRIBE);
    expect(reported(page, LOCAL)[1]).toContain('did not return an AWS response');
    expect(reported(page, AWS)[1]).toMatch(/did not return an AWS response\. Check whether a proxy/);
  });

  it('passes on what is no error of a call', () => {
    const own = new Error('a bug');
    expect(explain(own, AWS)).toBe(own);
    const user = new UserError('wrong');
    expect(explain(user, AWS)).toBe(user);
  });

  it('names the call of an error that it does not know', () => {
    expect(
      reported(failed('InvalidParameterValue', 'Value (x) is invalid. Long tail. More.', { $fault: 'client' }))[1],
    ).toBe('ec2:DescribeInstances failed in eu-central-1: Value (x) is invalid (InvalidParameterValue).');
  });
});

describe('a denied call', () => {
  it('EC2’s words hold the action', () => {
    const error = failed(
      'UnauthorizedOperation',
      'You are not authorized to perform this operation. User: arn:aws:iam::123456789012:user/ada is not authorized to perform: ec2:DescribeSpotPriceHistory because no identity-based policy allows the ec2:DescribeSpotPriceHistory action. Encoded authorization failure message: abc',
    );
    expect(deniedAction(error)).toEqual({
      action: 'ec2:DescribeSpotPriceHistory',
      resource: null,
      who: 'arn:aws:iam::123456789012:user/ada',
      explicit: false,
    });
    expect(reported(error)).toEqual([
      'UserError',
      expect.stringContaining(
        'arn:aws:iam::123456789012:user/ada may not call ec2:DescribeSpotPriceHistory. No policy allows it',
      ),
    ]);
  });

  it('names the resource and an explicit deny', () => {
    const error = failed(
      'AccessDeniedException',
      'User: arn:aws:sts::123456789012:assumed-role/ops/ada is not authorized to perform: ssm:GetParameter on resource: arn:aws:ssm:eu-central-1:123456789012:parameter/synkti/web/spec with an explicit deny in a service control policy',
    );
    expect(deniedAction(error)).toMatchObject({
      action: 'ssm:GetParameter',
      resource: 'arn:aws:ssm:eu-central-1:123456789012:parameter/synkti/web/spec',
      explicit: true,
    });
  });

  it('S3’s bare refusal is named after the call', () => {
    const call = { service: 's3', action: 'ListObjectsV2', input: { Bucket: 'logs' } };
    expect(deniedAction(failed('AccessDenied', 'Access Denied', {}, call))).toMatchObject({
      action: 's3:ListBucket',
      resource: 'arn:aws:s3:::logs',
    });
  });

  it('is none of another error', () => {
    expect(deniedAction(failed('RequestLimitExceeded', 'slow'))).toBeNull();
  });
});
