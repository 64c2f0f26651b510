/** A mock of STS and CloudFormation with two accounts, and the files of a user who has a profile for each. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { onTestFinished, vi } from 'vitest';

export const [HOME, LAB] = ['111111111111', '222222222222'];
export const CODE = '123456';

/** An access key is the ID of its account. */
const keys = (account: string): string => `aws_access_key_id = ${account}\naws_secret_access_key = secret`;
const CONFIG = `[default]
region = eu-west-1
${keys(HOME)}
[profile lab]
region = eu-north-1
${keys(LAB)}
[profile admin]
region = eu-north-1
role_arn = arn:aws:iam::${LAB}:role/Admin
source_profile = default
mfa_serial = arn:aws:iam::${HOME}:mfa/someone
`;

/** The role of the CDK. It trusts the account HOME, and requires the external ID and the session's name that the CDK sends. */
const DEPLOY_ROLE = /^arn:aws:iam::(\d{12}):role\/cdk-deploy-\1-([\w-]+)$/;

/**
 * @param stacks `account/region/name` of each stack that exists. With `account/denied`, only the CDK's role may read stacks.
 * That role exists with `account/region/CDKToolkit`.
 */
export async function accounts(stacks: Set<string> = new Set(), credentials = '') {
  let isCodeUsed = false;
  const error = (status: number, code: string, message: string): [number, string] => [
    status,
    `<ErrorResponse><Error><Code>${code}</Code><Message>${message}</Message></Error></ErrorResponse>`,
  ];
  const answer = (form: URLSearchParams, key: string, region: string): [number, string] => {
    const account = key.replace('role', '');
    const [action, name] = [form.get('Action'), form.get('StackName')];
    const result = (xml: string): [number, string] => [
      200,
      `<${action}Response><${action}Result>${xml}</${action}Result></${action}Response>`,
    ];
    if (action === 'GetCallerIdentity')
      return result(`<Account>${account}</Account><Arn>arn:aws:iam::${account}:user/me</Arn>`);
    const end = new Date(Date.now() + 3_600_000).toISOString();
    const keysOf = (id: string): [number, string] =>
      result(
        `<Credentials><AccessKeyId>${id}</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>${end}</Expiration></Credentials>`,
      );
    const [, owner, bootstrapped] = DEPLOY_ROLE.exec(form.get('RoleArn') ?? '') ?? [];
    if (owner !== undefined) {
      const isTrusted =
        account === HOME &&
        form.get('ExternalId') === 'team' &&
        form.get('TransitiveTagKeys.member.1') === form.get('Tags.member.1.Key') &&
        form.get('RoleSessionName')?.startsWith('aws-cdk-');
      return isTrusted && stacks.has(`${owner}/${bootstrapped}/CDKToolkit`)
        ? keysOf(`role${owner}`)
        : error(403, 'AccessDenied', 'User: me is not authorized to perform: sts:AssumeRole');
    }
    if (action === 'AssumeRole') {
      if (isCodeUsed || form.get('TokenCode') !== CODE) {
        return error(403, 'AccessDenied', 'MultiFactorAuthentication failed with invalid MFA one time pass code. ');
      }
      isCodeUsed = true;
      return keysOf(LAB);
    }
    if (stacks.has(`${key}/denied`)) {
      return error(403, 'AccessDenied', 'User: me is not authorized to perform: cloudformation:DescribeStacks');
    }
    return stacks.has(`${account}/${region}/${name}`)
      ? result(`<Stacks><member><StackName>${name}</StackName></member></Stacks>`)
      : error(400, 'ValidationError', `Stack with id ${name} does not exist`);
  };
  const server = createServer(async (request, response) => {
    const [, account = '', region = ''] =
      /Credential=(\w+)\/\d+\/([\w-]+)/.exec(request.headers.authorization ?? '') ?? [];
    const [status, body] = answer(new URLSearchParams(await text(request)), account, region);
    response.writeHead(status, { connection: 'close' }).end(body);
  });
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done));
  const folder = mkdtempSync(join(tmpdir(), 'synkti-accounts-'));
  writeFileSync(join(folder, 'config'), CONFIG);
  writeFileSync(join(folder, 'credentials'), credentials);
  for (const name of Object.keys(process.env)) if (/^(AWS|AMAZON)_/.test(name)) vi.stubEnv(name, undefined);
  vi.stubEnv('AWS_CONFIG_FILE', join(folder, 'config'));
  vi.stubEnv('AWS_SHARED_CREDENTIALS_FILE', join(folder, 'credentials'));
  vi.stubEnv('AWS_ENDPOINT_URL', `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
  vi.stubEnv('AWS_PROFILE', 'default');
  onTestFinished(() => {
    vi.unstubAllEnvs();
    server.close();
    rmSync(folder, { recursive: true });
  });
  return folder;
}

/** Returns the function that reads what was written to stderr since this call, on one line. */
export function watchStderr(): () => string {
  const spy = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => spy.mockRestore());
  return () =>
    spy.mock.calls
      .map(([part]) => part)
      .join('')
      .replaceAll('\n', ' ');
}
