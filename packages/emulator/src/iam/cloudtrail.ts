/** CloudTrail's event history. It has only the first and the last of each kind of call that IAM denied, and ignores the range of time and the filter. */
import { z } from 'zod';
import { jsonAction, jsonService } from '../wire/json-service.ts';
import type { Service } from '../wire/service.ts';
import type { Iam } from './iam.ts';

/** These are data events, which the history leaves out. */
const DATA_EVENT = /^(s3:(\w+Object|ListBucket)|sqs:\w+Message|lambda:Invoke|logs:PutLogEvents|events:PutEvents)/;

export const cloudtrailService = (iam: Iam): Service =>
  jsonService({
    name: 'cloudtrail',
    targetPrefix: 'com.amazonaws.cloudtrail.v20131101.CloudTrail_20131101',
    actions: {
      LookupEvents: jsonAction(
        {
          StartTime: z.number().optional(),
          MaxResults: z.int().min(1).max(50).optional(),
          LookupAttributes: z.array(z.unknown()).max(1).optional(),
        },
        () => ({
          Events: iam.permissionLog
            .history()
            .filter(({ denial }) => !DATA_EVENT.test(denial.action))
            .map(({ denial: { roleArn, action, resource }, atMs }) => {
              const [service, eventName] = action.split(':');
              const event = {
                eventTime: new Date(atMs).toISOString(),
                eventSource: `${service}.amazonaws.com`,
                eventName,
                errorCode: service === 'ec2' ? 'Client.UnauthorizedOperation' : 'AccessDenied',
                errorMessage: `User: ${roleArn} is not authorized to perform: ${action} on resource: ${resource}`,
                userIdentity: { type: 'AssumedRole', sessionContext: { sessionIssuer: { arn: roleArn } } },
              };
              return { EventName: eventName, EventTime: atMs / 1_000, CloudTrailEvent: JSON.stringify(event) };
            }),
        }),
      ),
    },
  });
