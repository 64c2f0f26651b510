/** The messages are from public reports of real accounts, and do not depend on those of the emulator. */

import { classify } from '@synkti/aws/errors';
import { describe, expect, it } from 'vitest';
import { type CloudError, lackingTypesIn } from '../../cloud/calls.ts';
import { assess } from '../../fallback/outcome.ts';
import { launchResponse } from '../../fallback/stack.ts';
import { refusalOf, refusalText } from '../../slots/refusal.ts';
import { slotLaunchOf } from '../fixtures.ts';

const errorOf = (name: string, message: string): CloudError =>
  classify(Object.assign(new Error(message), { name, $metadata: { httpStatusCode: 400 } }));

/** openshift/installer, issue 829. */
const VERIFICATION = errorOf(
  'PendingVerification',
  'Your request for accessing resources in this region is being validated, and you will not be able to launch additional resources in this region until the validation is complete. We will notify you by email once your request has been validated. While normally resolved within minutes, please allow up to 4 hours for this process to complete. If the issue still persists, please let us know by writing to aws-verification@amazon.com for further assistance.',
);
/** aws/karpenter-provider-aws, issue 7370. */
const POLICY = errorOf(
  'UnauthorizedOperation',
  `You are not authorized to perform this operation. User: arn:aws:sts::123456789:assumed-role/karpeter-controller-role/1731429849551905269 is not authorized to perform: ec2:RunInstances on resource: arn:aws:ec2:us-east-2:123456789:instance/* with an explicit deny in a service control policy. Encoded authorization failure message: ${'g4oZ'.repeat(200)}`,
);
/** splunk/attack_range, issue 1302. */
const FREE_PLAN = errorOf(
  'InvalidParameterCombination',
  "The specified instance type is not eligible for Free Tier. For a list of Free Tier instance types, run 'describe-instance-types' with the filter 'free-tier-eligible=true'.",
);
/** As Packer reports it. */
const BLOCKED = errorOf(
  'Blocked',
  'This account is currently blocked and not recognized as a valid account. Please contact aws-verification@amazon.com if you have questions.',
);
const SPOT_QUOTA = errorOf('MaxSpotInstanceCountExceeded', 'Max spot instance count exceeded');
const ON_DEMAND_QUOTA = errorOf(
  'VcpuLimitExceeded',
  'You have requested more vCPU capacity than your current vCPU limit of 0 allows for the instance bucket that the specified instance type belongs to. Please visit http://aws.amazon.com/contact-us/ec2-request to request an adjustment to this limit.',
);

function textOf(error: CloudError): string {
  const refusal = refusalOf(error, slotLaunchOf(0));
  return refusal === null ? '' : refusalText(refusal);
}

const unfilled = (error: CloudError) => [{ slotLaunch: slotLaunchOf(0), instanceId: null, optional: false, error }];

describe('a locked account', () => {
  it.each([
    [VERIFICATION, /^AWS is still verifying .* EC2 says: "Your request .* up to 4 hours .*"\. Wait\./],
    [
      POLICY,
      /^A policy of .* User: karpeter-controller-role is not .* deny in a service control policy"\. Ask .* new sign-up/,
    ],
    [FREE_PLAN, /^The account's Free plan .* not eligible for Free Tier.* Upgrade the account/],
    [BLOCKED, /^AWS has blocked the account .* valid account.* Ask AWS Support/],
    [SPOT_QUOTA, /^The spot quota .* "Max spot instance count exceeded"\. Request an increase/],
    [ON_DEMAND_QUOTA, /^The on-demand quota .* vCPU limit of 0 allows .* Request an increase/],
  ])('gets the message and the way out for $code', (error, text) => expect(textOf(error)).toMatch(text));

  it('gets the message of an unknown error, without control characters', () => {
    expect(textOf(errorOf('Blocked', 'This account is\n\u001bblocked.'))).toBe(
      'EC2 refuses to launch a node (Blocked). EC2 says: "This account is blocked". To see why, run: synkti doctor',
    );
  });

  it('fails neither a deployment nor a function while AWS verifies it', () => {
    const filled = unfilled(VERIFICATION);
    expect(launchResponse(filled, 0, 'Create')).toMatchObject({
      status: 'SUCCESS',
      data: { Shortage: expect.stringContaining('AWS is still verifying') },
    });
    expect(assess({ successes: 0, failures: [], filled }).retryError).toBeNull();
  });

  it.each([
    [POLICY, /service control policy\. Ask/],
    [FREE_PLAN, /Free Tier.* Upgrade/],
    [BLOCKED, /valid account.* Ask AWS Support/],
  ])('fails a deployment with the way out for $code', (error, reason) => {
    expect(launchResponse(unfilled(error), 0, 'Create')).toEqual({
      status: 'FAILED',
      reason: expect.stringMatching(reason),
    });
  });
});

describe('the types that a Region lacks', () => {
  /** hashicorp/terraform-provider-aws, pull request 41272, with more pools. */
  it('are all found in a long message', () => {
    const types = ['c6i', 'm7i-flex', 'r6i'].flatMap((family) =>
      ['large', 'xlarge', '16xlarge', 'metal-24xl'].map((size) => `${family}.${size}`),
    );
    const pools = [...types, ...types].map(
      (type) => `ResourcePoolType(instanceType=${type}, os=generic, addressing=novice)`,
    );
    const message = `Invalid: Parameter: InstanceTypes. Unsupported instancetypes specified in the batch request[${pools.join(', ')}]`;
    expect(lackingTypesIn(errorOf('InvalidFleetConfig', message))).toEqual(types);
  });

  it('are not found in other errors', () => {
    const duplicate = errorOf('InvalidFleetConfig', 'The fleet configuration contains duplicate instance pools.');
    const shortage = errorOf('InsufficientInstanceCapacity', 'We currently do not have sufficient p2.xlarge capacity.');
    expect([duplicate, shortage].flatMap(lackingTypesIn)).toEqual([]);
  });
});
