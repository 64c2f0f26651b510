import type { Transition } from '../ec2/model/types.ts';
import type { ObjectChange } from '../s3/service.ts';
import type { EventBus } from './bus.ts';
import type { BusEvent } from './pattern.ts';

/** Returns the event that AWS sends for a transition; null when AWS sends none. `zone` is the zone of the instance. */
export function ec2Event(transition: Transition, zone: string | null, bus: EventBus): BusEvent | null {
  const { instanceId, wallMs: atMs } = transition;
  const { region, accountId } = bus.place;
  const arn = `arn:aws:ec2:${region}:${accountId}:instance/${instanceId}`;
  const detail = { 'instance-id': instanceId };
  switch (transition.type) {
    case 'state':
      return bus.newEvent(atMs, 'aws.ec2', 'EC2 Instance State-change Notification', [arn], {
        ...detail,
        state: transition.to,
      });
    case 'interruption-notice': {
      const { action, announce } = transition.interruption;
      if (announce !== 'both' && announce !== 'event') return null;
      // AWS's own ARN is malformed: it contains the zone instead of the Region, and no account.
      const malformed = `arn:aws:ec2:${zone ?? region}:instance/${instanceId}`;
      return bus.newEvent(atMs, 'aws.ec2', 'EC2 Spot Instance Interruption Warning', [malformed], {
        ...detail,
        'instance-action': action,
      });
    }
    case 'rebalance-recommendation':
      return bus.newEvent(atMs, 'aws.ec2', 'EC2 Instance Rebalance Recommendation', [arn], detail);
    case 'maintenance': {
      const { Code, Description, NotBefore, NotAfter, InstanceEventId } = transition.event;
      const eventTypeCode = `AWS_EC2_${Code.replaceAll('-', '_').toUpperCase()}_SCHEDULED`;
      return bus.newEvent(atMs, 'aws.health', 'AWS Health Event', [instanceId], {
        eventArn: `arn:aws:health:${region}::event/EC2/${eventTypeCode}/${InstanceEventId}`,
        service: 'EC2',
        eventTypeCode,
        eventTypeCategory: 'scheduledChange',
        startTime: NotBefore.toUTCString(),
        endTime: NotAfter.toUTCString(),
        eventDescription: [{ language: 'en_US', latestDescription: Description }],
        affectedEntities: [{ entityValue: instanceId }],
      });
    }
    case 'failed':
    case 'reclaimed':
      return null;
  }
}

/** Returns the event that S3 sends for a new object, if its bucket sends events to EventBridge. */
export const s3Event = ({ bucket, key, size, etag, atMs }: ObjectChange, bus: EventBus): BusEvent =>
  bus.newEvent(atMs, 'aws.s3', 'Object Created', [`arn:aws:s3:::${bucket}`], {
    version: '0',
    bucket: { name: bucket },
    object: { key, size, etag },
    reason: 'PutObject',
  });
