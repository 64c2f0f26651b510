import { EC2Client } from '@aws-sdk/client-ec2';
import { ElasticLoadBalancingV2Client } from '@aws-sdk/client-elastic-load-balancing-v2';
import { S3Client } from '@aws-sdk/client-s3';
import type { AwsEmulator } from '../types.ts';

export type Clients = ReturnType<typeof openClients>;

/** Opens SDK clients that create resources through the emulator's AWS APIs. */
export function openClients(cloud: AwsEmulator) {
  const options = {
    region: cloud.region,
    endpoint: cloud.endpoint,
    credentials: cloud.deployerKeys,
    maxAttempts: 3,
  };
  const clients = {
    ec2: new EC2Client(options),
    elb: new ElasticLoadBalancingV2Client(options),
    s3: new S3Client({ ...options, forcePathStyle: true }),
  };
  return {
    ...clients,
    close: (): void => {
      for (const client of Object.values(clients)) client.destroy();
    },
  };
}
