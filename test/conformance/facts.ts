import { EC2 } from './facts/ec2.ts';
import { IAM } from './facts/iam.ts';
import { MESSAGES } from './facts/messages.ts';
import { S3 } from './facts/s3.ts';
import { SSM } from './facts/ssm.ts';
import { STACKS } from './facts/stacks.ts';

export const FACTS = [...S3, ...SSM, ...IAM, ...MESSAGES, ...EC2, ...STACKS];
