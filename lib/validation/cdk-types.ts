/** The types that many options have, for the checks in types.ts. */
import { having, listOf, text } from './types.ts';

export const duration = having('toMilliseconds', 'a Duration, such as Duration.seconds(30)');
export const size = having('toMebibytes', 'a Size, such as Size.mebibytes(512)');
export const texts = listOf(text, 'an array of strings');
export const instanceTypes = listOf(
  having('architecture', "an ec2.InstanceType, such as new ec2.InstanceType('m7i.large')"),
);
export const bucketType = having('bucketArn', 'an s3.IBucket, such as s3.Bucket.fromBucketName(...)');
export const secretType = having('secretArn', 'a secretsmanager.ISecret, such as Secret.fromSecretNameV2(...)');
