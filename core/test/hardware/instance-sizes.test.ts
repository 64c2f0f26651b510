import { expect, it } from 'vitest';
import { instanceSize, taskCapacity } from '../../hardware/instance-sizes.ts';

// scripts/check-instance-sizes.ts compares all types with EC2's descriptions. These are one of each rule.
it.each([
  ['m7i-flex.large', 2, 8, 0, 0],
  ['c7g.medium', 1, 2, 0, 0],
  ['c5.9xlarge', 36, 72, 0, 0],
  ['c5n.large', 2, 5.25, 0, 0],
  ['c5n.9xlarge', 36, 96, 0, 0],
  ['i3.large', 2, 15.25, 0, 0],
  ['i3en.3xlarge', 12, 96, 0, 0],
  ['t3.micro', 2, 1, 0, 0],
  ['t2.micro', 1, 1, 0, 0],
  ['x2iedn.xlarge', 4, 128, 0, 0],
  ['z1d.metal', 48, 384, 0, 0],
  ['r7i.metal-24xl', 96, 768, 0, 0],
  ['g4dn.metal', 96, 384, 8, 131_072],
  ['g5.12xlarge', 48, 192, 4, 91_552],
  ['g6e.16xlarge', 64, 512, 1, 45_776],
  ['p5.48xlarge', 192, 2_048, 8, 655_360],
])('knows %s', (type, vCpus, gib, gpus, gpuMemoryMiB) => {
  expect(instanceSize(type)).toEqual({ vCpus, memoryMiB: gib * 1_024, gpus, gpuMemoryMiB });
});

it.each([
  '',
  'm5',
  'm5.huge',
  'm5.0xlarge',
  'm5.large.x',
  'm8g.metal',
  'g6f.large',
  'inf2.xlarge',
  'constructor.large',
])('does not guess the size of "%s"', (type) => expect(instanceSize(type)).toBeNull());

// Karpenter measured how many MiB Linux lacks. These types have the least left.
it.each([
  ['c5.large', 405],
  ['m5.large', 559],
  ['c5.4xlarge', 1_710],
  ['c5.18xlarge', 6_728],
])('leaves room for the system and the agent on %s', (type, lackingMiB) => {
  const size = instanceSize(type);
  if (size === null) throw new Error('unknown');
  expect(size.memoryMiB - lackingMiB - taskCapacity(size).memoryMiB).toBeGreaterThan(800);
});
