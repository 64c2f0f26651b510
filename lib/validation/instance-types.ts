/** Finds misspelled instance types. These are no errors, because EC2 can be newer than the installed CDK. */
import { aws_ec2 as ec2, Token } from 'aws-cdk-lib';
import type { Finding } from './finding.ts';
import { nearest } from './types.ts';

const SIZES: readonly string[] = Object.values(ec2.InstanceSize);
const FAMILIES: readonly string[] = Object.values(ec2.InstanceClass);

export function* instanceTypeProblems(types: readonly ec2.InstanceType[]): Generator<Finding> {
  for (const name of types.map(String).filter((one) => !Token.isUnresolved(one))) {
    const [family = '', size = ''] = name.split('.');
    if (FAMILIES.includes(family) && SIZES.includes(size)) continue;
    const similar = FAMILIES.includes(family) ? nearest(size, SIZES) : undefined;
    const advice =
      similar === undefined
        ? 'Correct it, or acknowledge this message if the type is new.'
        : `Did you mean ${family}.${similar}?`;
    yield [
      `synkti:instanceType:${name}`,
      `The CDK does not know the instance type ${name}, and EC2 can reject a whole launch request if one of its types does not exist. ${advice}`,
    ];
  }
}
