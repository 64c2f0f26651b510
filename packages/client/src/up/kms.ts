/** Reads KMS keys. */

import { serviceUrl } from '@synkti/aws/hosts';
import { z } from 'zod';
import { callJson } from '../account/json-call.ts';
import type { Session } from '../account/session.ts';

const TIMEOUT_MS = 20_000;

const metadata = z.object({ Arn: z.string(), KeyManager: z.string(), KeyState: z.string(), KeySpec: z.string() });
export type KeyMetadata = z.output<typeof metadata>;

/**
 * Returns the ARN, the manager, the state, and the kind of a key.
 * @param KeyId the ID or an alias of the key, or the ARN of either
 */
export const describeKey = async (session: Session, KeyId: string): Promise<KeyMetadata> =>
  z.object({ KeyMetadata: metadata }).parse(await callKms(session, 'DescribeKey', { KeyId })).KeyMetadata;

/** Returns the JSON text of the policy. KMS never shows that of another account's key. */
export const readKeyPolicy = async (session: Session, KeyId: string): Promise<string> =>
  z.object({ Policy: z.string() }).parse(await callKms(session, 'GetKeyPolicy', { KeyId, PolicyName: 'default' }))
    .Policy;

function callKms(session: Session, action: string, input: object): Promise<unknown> {
  const { region } = session;
  const kms = { name: 'kms', region, url: serviceUrl('kms', region), targetPrefix: 'TrentService' };
  return callJson(session, { ...kms, jsonVersion: '1.1', timeoutMs: TIMEOUT_MS }, action, input);
}
