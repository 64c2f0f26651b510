import { AssumeRoleCommand, GetCallerIdentityCommand } from '@aws-sdk/client-sts';
import type { WallMs } from '@synkti/core/time';
import type { IamDirectory } from '../iam/directory.ts';
import type { CredentialIssuer } from '../imds/credentials.ts';
import { action, required, whole } from '../wire/action.ts';
import { AwsError } from '../wire/error.ts';
import { queryService } from '../wire/query-service.ts';
import { type Service, sessionOf } from '../wire/service.ts';

interface StsOptions {
  readonly iam: IamDirectory;
  readonly credentials: CredentialIssuer;
  readonly now: () => WallMs;
  /** The default duration of a session, in ms. Default: one hour, as in AWS. */
  readonly sessionMs?: number | undefined;
}

/** STS: the caller's identity, and credentials for roles. The gate (iam/gate.ts) evaluates trust policies. */
export function stsService({ iam, credentials, now, sessionMs = 3_600_000 }: StsOptions): Service {
  const { accountId } = iam;
  return queryService({
    name: 'sts',
    protocol: 'query',
    namespace: 'https://sts.amazonaws.com/doc/2011-06-15/',
    actions: new Map([
      action(GetCallerIdentityCommand, (_, { principal }) => {
        if (principal.kind === 'user') {
          return { Arn: `arn:aws:iam::${accountId}:root`, UserId: accountId, Account: accountId };
        }
        return { ...identityOf(accountId, principal.roleArn, sessionOf(principal)), Account: accountId };
      }),
      action(AssumeRoleCommand, (input) => {
        const roleArn = required(input, 'RoleArn');
        const sessionName = required(input, 'RoleSessionName');
        whole(input, 'DurationSeconds', 900, 43_200);
        if (!/^[\w+=,.@-]{2,64}$/.test(sessionName)) {
          throw new AwsError('ValidationError', `'${sessionName.slice(0, 80)}' is not a valid roleSessionName`);
        }
        return () => {
          if (iam.role(roleArn) === null && !iam.outsideRoles.has(roleArn)) {
            throw new AwsError(
              'AccessDenied',
              `Not authorized to perform: sts:AssumeRole on resource: ${roleArn}`,
              403,
            );
          }
          const principal = { kind: 'session', sessionName, roleArn } as const;
          const lifetimeMs = input.DurationSeconds === undefined ? sessionMs : 1_000 * Number(input.DurationSeconds);
          const issued = credentials.issueNew(principal, now(), lifetimeMs);
          const { Arn, UserId } = identityOf(accountId, roleArn, sessionName);
          return {
            Credentials: {
              AccessKeyId: issued.accessKeyId,
              SecretAccessKey: issued.secretAccessKey,
              SessionToken: issued.sessionToken,
              Expiration: new Date(issued.expiresMs),
            },
            AssumedRoleUser: { Arn, AssumedRoleId: UserId },
          };
        };
      }),
    ]),
  });
}

const identityOf = (accountId: string, roleArn: string, session: string) => ({
  Arn: `arn:aws:sts::${accountId}:assumed-role/${roleArn.split('/').at(-1) ?? 'role'}/${session}`,
  UserId: `AROA00000000000000000:${session}`,
});
