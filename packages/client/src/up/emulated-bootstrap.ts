/** Stands in for `cdk bootstrap` in a rehearsal, whose emulator lacks the change sets that the real one needs. */
import { CreateBucketCommand } from '@aws-sdk/client-s3';
import { PutParameterCommand } from '@aws-sdk/client-ssm';
import { findEmulatorKeys } from '@synkti/aws/emulator-keys';
import { classify } from '@synkti/aws/errors';
import { isLoopback } from '@synkti/core/loopback';
import type { Session } from '../account/session.ts';
import { DEFAULT_QUALIFIER, versionParameter } from './bootstrap.ts';

/**
 * True if the session's endpoint is an emulator on this machine. A local address alone could be a tunnel to AWS, where
 * these resources would block the real bootstrap.
 */
export const isRehearsal = async ({ endpoint }: Session): Promise<boolean> =>
  endpoint !== null && isLoopback(endpoint) && (await findEmulatorKeys(endpoint)) !== null;

/** Creates the two parts of the bootstrap stack that `cdk deploy` needs in an emulator. */
export async function emulateBootstrap(session: Session, account: string): Promise<void> {
  const [s3, ssm] = [await session.client('s3'), await session.client('ssm')];
  const Bucket = `cdk-${DEFAULT_QUALIFIER}-assets-${account}-${session.region}`;
  await s3.send(new CreateBucketCommand({ Bucket })).catch((error: unknown) => {
    if (classify(error).code !== 'BucketAlreadyOwnedByYou') throw error;
  });
  const Name = versionParameter(DEFAULT_QUALIFIER);
  await ssm.send(new PutParameterCommand({ Name, Type: 'String', Value: '30', Overwrite: true }));
}
