/** CloudWatch alarms and dashboards. */

import { alarmSettings, compositeSettings } from '../../cloudwatch/alarm.ts';
import { validated } from '../../wire/json-service.ts';
import { ROUTINE } from '../parameters.ts';
import type { ResourceType, ResourceTypes } from '../resource-type.ts';
import { recorded } from '../stub-resource.ts';

const alarmWith = (settings: typeof alarmSettings | typeof compositeSettings): ResourceType => ({
  name: ['AlarmName', 255],
  put: ({ logicalId, props, context, name }) => {
    const { arn, problem } = context.cloud.alarms.put(name, validated(settings, props.all));
    context.note(null, 'Alarms change their state, but run no actions.', ROUTINE);
    if (problem !== null) context.note(logicalId, `The alarm never fires. ${problem}`);
    return { attributes: { Arn: arn } };
  },
  remove: ({ physicalId }, { cloud }) => cloud.alarms.delete(physicalId),
});

export const MONITORING: ResourceTypes = {
  'AWS::CloudWatch::Alarm': alarmWith(alarmSettings),
  'AWS::CloudWatch::CompositeAlarm': alarmWith(compositeSettings),
  'AWS::CloudWatch::Dashboard': {
    put: (call) => {
      const made = recorded.put(call);
      call.context.cloud.dashboards.set(made.physicalId, call.props.required('DashboardBody'));
      return made;
    },
    remove: ({ physicalId }, { cloud }) => void cloud.dashboards.delete(physicalId),
  },
};
