import { withSession } from '@synkti/cli/test/internals';
import { UserError } from '@synkti/core/text/user-error';
import { describe, expect, it, vi } from 'vitest';
import { openSession } from '../../src/account/session.ts';
import { readIdentity } from '../../src/doctor/gather.ts';
import { findStack } from '../../src/stacks/read.ts';
import { accounts, CODE, HOME, LAB, watchStderr } from '../two-accounts.ts';

describe('a profile with MFA', () => {
  it('needs one code for all clients', async () => {
    await accounts(new Set([`${LAB}/eu-north-1/shop`]));
    const askForCode = vi.fn(async (_device: string, _signal: AbortSignal) => CODE);
    const session = await openSession({ profile: 'admin' }, process.env, { askForCode });
    const stack = session.client('cloudformation').then((client) => findStack(client, 'shop'));
    expect(await Promise.all([readIdentity(session), stack])).toMatchObject([{ account: LAB }, { StackName: 'shop' }]);
    session.close();
    // An open question would keep the command from exiting.
    expect(askForCode.mock.calls.map(([device, { aborted }]) => [device, aborted])).toEqual([
      [`arn:aws:iam::${HOME}:mfa/someone`, true],
    ]);
  });

  it.each([
    [async () => '000000', /^AWS rejected the MFA code/],
    [undefined, /eval "\$\(aws configure export-credentials --profile admin --format env\)"\n.*without --profile/],
  ])('says how to go on without a valid code (%#)', async (askForCode, message) => {
    await accounts();
    const session = await openSession({ profile: 'admin' }, process.env, { askForCode });
    const error = await readIdentity(session).catch(session.explain).finally(session.close);
    expect(error).toBeInstanceOf(UserError);
    expect(String((error as Error).message)).toMatch(message);
  });
});

describe('two files with Regions', () => {
  const regionOf = (flags: { region?: string }) => withSession(flags, async ({ region }) => region);

  it('keeps the Region of the config, and names both', async () => {
    await accounts(new Set(), '[default]\nregion = us-east-1\n');
    const stderr = watchStderr();
    expect(await regionOf({})).toBe('eu-west-1');
    expect(stderr()).toMatch(/^Note: .* Synkti uses eu-west-1 .* the CDK and the AWS CLI use us-east-1 /);
  });

  it.each([
    ['eu-west-1', {}, undefined],
    ['us-east-1', { region: 'us-west-2' }, undefined],
    ['us-east-1', {}, 'us-west-2'],
  ])('says nothing about %s with the flags %j and AWS_REGION %s', async (second, flags, variable) => {
    await accounts(new Set(), `[default]\nregion = ${second}\n`);
    vi.stubEnv('AWS_REGION', variable);
    const stderr = watchStderr();
    await regionOf(flags);
    expect(stderr()).toBe('');
  });
});
