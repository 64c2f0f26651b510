/** The service control policies that stacks attach to the emulator's account. */
import { type Declared, declaredOfType, includesText } from '../declared.ts';
import { type Policy, readablePolicy } from './document.ts';

export const serviceControlPolicies = (declared: Declared, accountId: string): Policy[] =>
  declaredOfType(declared, 'AWS::Organizations::Policy').flatMap(
    ({ properties: { Type, TargetIds, Name, Content } }) =>
      Type === 'SERVICE_CONTROL_POLICY' && includesText(TargetIds, accountId)
        ? (readablePolicy(String(Name), Content) ?? [])
        : [],
  );
