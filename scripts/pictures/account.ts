/** What a `SynktiCluster` puts into an AWS account. */
import { arrow, box, frame, picture, text } from './svg.ts';

const node = (x: number, zone: string): string[] => [
  frame([x, 160, 180, 150], 'plain', `Spot node in zone ${zone}`),
  box([x + 14, 192, 152, 46], 'green', 'Your workload'),
  box([x + 14, 250, 152, 46], 'blue', 'Agent'),
  arrow(`M${x + 90} 136V159`),
];

export const account = (): string =>
  picture('What a cluster deploys in your AWS account', 880, 490, [
    frame([16, 16, 620, 314], 'gray', 'Your VPC'),
    box([36, 76, 580, 60], 'yellow', 'Application Load Balancer', 'if the workload has a port'),
    text(326, 42, 'requests'),
    arrow('M326 48V75'),
    ...['a', 'b', 'c'].flatMap((zone, i) => node(36 + i * 200, zone)),
    arrow('M203 273H249', true),
    arrow('M403 273H449', true),
    box([682, 16, 186, 76], 'yellow', 'EventBridge and SQS', 'events from EC2'),
    arrow('M775 92V179'),
    box(
      [682, 180, 186, 110],
      'yellow',
      'Lambda functions',
      'launch the first nodes,',
      'and replace nodes',
      'if no agent does',
    ),
    arrow('M681 235H637'),
    arrow('M326 330V369'),
    text(336, 355, 'agents use', { anchor: 'start' }),
    frame([16, 370, 848, 104], 'gray', ''),
    box([28, 382, 197, 80], 'yellow', 'SSM parameter', 'the desired nodes', 'and workloads'),
    box([237, 382, 197, 80], 'yellow', 'S3 bucket', 'tasks, checkpoints,', 'reports, and last logs'),
    box([446, 382, 197, 80], 'yellow', 'Launch template', 'with the role and the', 'security group of nodes'),
    box([655, 382, 197, 80], 'yellow', 'Secret', 'encrypts the traffic', 'between agents'),
  ]);
