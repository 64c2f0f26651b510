/**
 * Checks that nodes can use the KMS key of their volumes. Otherwise, the deployment succeeds because it launches no node,
 * and EC2 later terminates each node right after its launch. Nodes always encrypt their volumes, so the account's default
 * key applies even if encryption by default is off.
 */
import { classify } from '@synkti/aws/errors';
import { serviceUrl } from '@synkti/aws/hosts';
import { UserError } from '@synkti/core/text/user-error';
import { z } from 'zod';
import { callJson } from '../account/json-call.ts';
import type { Session } from '../account/session.ts';
import { SPOT_ROLE } from '../doctor/gather-iam.ts';
import { readDefaultKey } from '../doctor/gather-settings.ts';
import { packagePath } from '../own-files.ts';
import { type KeyAccess, keyAccess } from './key-policy.ts';
import { KEY_ARN, type UpSettings } from './settings.ts';

const TERMINATES = 'EC2 would terminate each node right after its launch.';

const KMS_TIMEOUT_MS = 20_000;

const metadata = z.object({ Arn: z.string(), KeyManager: z.string(), KeyState: z.string(), KeySpec: z.string() });
type KeyMetadata = z.output<typeof metadata>;

const manualLink = (): string => `  ${packagePath('docs/permissions.md#imported-volume-keys')}`;

/**
 * Returns the ARN of the key that `--volume-key` names, because IAM policies accept no alias.
 *
 * @throws UserError It refuses a key that is missing, is in another Region, or cannot encrypt volumes. An ARN that it
 *   cannot look up passes unchecked.
 */
export async function resolveVolumeKey(session: Session, given: string): Promise<string> {
  const region = given.startsWith('arn:') ? given.split(':')[3] : session.region;
  if (region !== session.region) {
    throw new UserError(`--volume-key is in ${region}, but volumes in ${session.region} need a key in that Region.`);
  }
  const key = await describeKey(session, given).catch((error: unknown) => {
    const { code } = classify(error);
    if (code === 'NotFoundException') {
      throw new UserError(`The KMS key ${given} does not exist in ${region}. Copy its ARN from the KMS console.`);
    }
    if (KEY_ARN.test(given)) return null;
    throw new UserError(`Synkti could not look up the KMS key ${given} (${code}). Pass the key's ARN to --volume-key.`);
  });
  const defect = key && defectOf(key);
  if (defect) throw new UserError(`The KMS key ${given} cannot encrypt volumes, because it ${defect}.`);
  return key?.Arn ?? given;
}

/** Returns why a key cannot encrypt volumes, as the end of a sentence, or null if it can. */
function defectOf({ KeyState, KeySpec }: KeyMetadata): string | null {
  if (KeySpec !== 'SYMMETRIC_DEFAULT') return 'is not a symmetric encryption key';
  return KeyState === 'Enabled' ? null : `has the state ${KeyState}`;
}

export interface KeyCheck {
  /** This is true if no node could start. */
  readonly isUnusable: boolean;
  /** These lines describe the doubt or the problem, and the fix. */
  readonly lines: readonly string[];
}

const KEY_OK: KeyCheck = { isUnusable: false, lines: [] };
const keyWarning = (...lines: readonly string[]): KeyCheck => ({ isUnusable: false, lines });

/**
 * Checks whether nodes could use the chosen key, or without one, the account's default key.
 * @param command returns the user's command with another key
 */
export async function checkVolumeKey(
  session: Session,
  account: string,
  { volumeKey }: Pick<UpSettings, 'volumeKey'>,
  command: (volumeKey: string) => string,
): Promise<KeyCheck> {
  let id: string;
  try {
    id = volumeKey ?? (await readDefaultKey(session));
  } catch (error) {
    return keyWarning(`Synkti could not check the account's default key for volumes (${classify(error).code}).`);
  }
  if (/(^|:)alias\/aws\/ebs$/.test(id)) return KEY_OK;
  const key = await describeKey(session, id).catch(() => null);
  // After a reset of the default, EC2 can name the AWS managed key by its ARN.
  if (key?.KeyManager === 'AWS') return KEY_OK;
  const arn = key?.Arn ?? id;
  const subject = `${volumeKey === null ? "The account's default key for volumes" : 'The key for volumes'} is ${arn}`;
  const defect = key && defectOf(key);
  if (defect) {
    return {
      isUnusable: true,
      lines: [`${subject}, which ${defect}. ${TERMINATES} Select another key with --volume-key.`],
    };
  }
  const policy = await readKeyPolicy(session, arn).catch(() => null);
  const user = { account, region: session.region, hasIamPolicy: volumeKey !== null };
  const access: KeyAccess = policy === null ? 'unclear' : keyAccess(policy, user);
  if (access === 'allowed') {
    const isOpen = keyAccess(policy ?? '', { ...user, hasIamPolicy: false }) === 'allowed';
    return isOpen || policy?.includes(SPOT_ROLE) ? KEY_OK : keyWarning(...spotGrantLines(arn, account, session.region));
  }
  const problem =
    access === 'refused'
      ? `${subject}, and its policy does not let the cluster use it. ${TERMINATES}`
      : `${subject}. Synkti could not ${policy === null ? 'read' : 'evaluate'} its policy. If the cluster may not use it, ${TERMINATES}`;
  const fix =
    volumeKey === null
      ? ["To give the cluster's roles permission for this key, run:", `  ${command(arn)}`]
      : ["The key's policy must allow IAM policies of your account. Show its owner this page:", manualLink()];
  return { isUnusable: access === 'refused', lines: [problem, ...fix] };
}

/**
 * Says how to give the service-linked role of Spot a grant for the key. AWS documents that the role of Spot needs the
 * key too. A grant can allow that, so the policy proves nothing. The role appears with an account's first Spot
 * launch, and KMS refuses a principal that does not exist.
 * @see https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/service-linked-roles-spot-instance-requests.html
 */
const spotGrantLines = (arn: string, account: string, region: string): string[] => [
  `Spot Instances also need ${SPOT_ROLE} to have access to the key for volumes, and the key's policy does not mention that role. First create the role. If it already exists, the command fails and changes nothing:`,
  '  aws iam create-service-linked-role --aws-service-name spot.amazonaws.com',
  "Unless the role already has a grant, then ask the key's owner to run:",
  `  aws kms create-grant --region ${region} --key-id ${arn} --grantee-principal arn:${arn.split(':')[1]}:iam::${account}:role/aws-service-role/spot.amazonaws.com/${SPOT_ROLE} --operations Decrypt Encrypt GenerateDataKey GenerateDataKeyWithoutPlaintext CreateGrant DescribeKey ReEncryptFrom ReEncryptTo`,
];

/**
 * Returns the ARN, the manager, the state, and the kind of a key.
 * @param KeyId the ID or an alias of the key, or the ARN of either
 */
const describeKey = async (session: Session, KeyId: string): Promise<KeyMetadata> =>
  z.object({ KeyMetadata: metadata }).parse(await callKms(session, 'DescribeKey', { KeyId })).KeyMetadata;

/** Returns the JSON text of the policy. KMS never shows that of another account's key. */
const readKeyPolicy = async (session: Session, KeyId: string): Promise<string> =>
  z.object({ Policy: z.string() }).parse(await callKms(session, 'GetKeyPolicy', { KeyId, PolicyName: 'default' }))
    .Policy;

function callKms(session: Session, action: string, input: object): Promise<unknown> {
  const { region } = session;
  const kms = { name: 'kms', region, url: serviceUrl('kms', region), targetPrefix: 'TrentService' };
  return callJson(session, { ...kms, jsonVersion: '1.1', timeoutMs: KMS_TIMEOUT_MS }, action, input);
}
