/** Resources that get an ID and attributes, but do nothing. They replace all types that the emulator cannot run. */

import { newPhysicalId } from './forms.ts';
import type { Standing } from './hooks.ts';
import { type NoteDetails, ROUTINE } from './parameters.ts';
import type { Call, Made, ResourceType } from './resource-type.ts';

const UNFILTERED = 'Security groups and routes have no effect, because all nodes and load balancers use loopback.';
const UNWATCHED = 'CloudWatch has only alarms, metrics, and logs. It draws no dashboards, and runs no queries.';

/** Types that workloads do not need, with the reason. All others are stubs. */
const HARMLESS: readonly (readonly [RegExp, string | null, NoteDetails?])[] = [
  [/^AWS::CDK::Metadata$/, null],
  [
    /^AWS::EC2::(?:VPC|Subnet|SecurityGroup|NetworkAcl|Route|FlowLog|EIP|Nat|InternetG|EgressOnly|DHCP)/,
    UNFILTERED,
    ROUTINE,
  ],
  [/^AWS::(?:CloudWatch|Logs)::/, UNWATCHED, ROUTINE],
  [/^AWS::SNS::/, 'Topics deliver no messages.'],
  [/^AWS::KMS::/, 'KMS keys do not encrypt data.'],
];

export const recorded = {
  put: ({ type, logicalId, props, context, before }: Call): Made => {
    if (before !== null) return before;
    const [, why, details] = HARMLESS.find(([pattern]) => pattern.test(type)) ?? [];
    if (typeof why === 'string') context.note(null, why, details);
    const physicalId = newPhysicalId({ logicalId, type, properties: props.all }, context.stack);
    return { physicalId, memo: why === undefined ? { stub: '' } : {} };
  },
} satisfies ResourceType;

/** Returns the reason for a stub, or null for other resources. The reason is empty if the emulator lacks the type. */
export const stubReason = ({ memo }: Pick<Standing, 'memo'>): string | null =>
  typeof memo.stub === 'string' ? memo.stub : null;
