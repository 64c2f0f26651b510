import { CreateServiceLinkedRoleCommand, IAMClient } from '@aws-sdk/client-iam';
import { clientOptions } from '../client.ts';
import type { OwnCalls } from './cloud.ts';

/** The call to IAM. A deployment makes it once, so its client does not outlast it. */
export const deploymentCalls: OwnCalls = (config) => ({
  async createSpotRole(_, options) {
    const client = new IAMClient(clientOptions(config, 2));
    const command = new CreateServiceLinkedRoleCommand({ AWSServiceName: 'spot.amazonaws.com' });
    await client.send(command, options).finally(() => client.destroy());
    return null;
  },
});
