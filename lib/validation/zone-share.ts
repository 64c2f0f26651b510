import { Token } from 'aws-cdk-lib';
import type { Facts } from './facts.ts';
import { counted, type Finding } from './finding.ts';

export function* zoneShareProblems({ capacity, subnets, workloads }: Facts): Generator<Finding> {
  const { maxZoneSpotPercent: percent, onDemandAfter, onDemandBase, desired, min, max } = capacity;
  if (percent === undefined || percent === 100) return;
  const name = 'capacity.maxZoneSpotPercent';
  if (Token.isUnresolved(percent)) {
    yield `${name} is not known until deployment. Use a fixed number, such as 25.`;
  } else if (!Number.isInteger(percent) || percent < 1 || percent > 100) {
    yield `${name} is ${percent}. Use a whole number from 1 to 100, such as 25.`;
  } else if (onDemandAfter === null) {
    yield `${name} launches On-Demand nodes when the zones hold their share, but capacity.onDemandFallback is false. Remove one of the two options.`;
  } else if (workloads.every((workload) => workload._tasks !== undefined)) {
    yield `${name} protects a service, but this cluster runs only tasks, which continue on other nodes after an interruption. Remove the option.`;
  } else if (onDemandAfter > 0) {
    // The same rule as in core/spec/zone-share.ts.
    const perZone = (size: number): number => Math.max(1, Math.floor((size * percent) / 100));
    const lacking = (size: number): number => size - onDemandBase - subnets.length * perZone(size);
    // The share is rounded down, so the size that lacks the most places can lie between the limits.
    const sizes = Array.from({ length: Math.max(0, Math.min(max, 10_000) - min + 1) }, (_, index) => min + index);
    const size = sizes.reduce((worst, one) => (lacking(one) > lacking(worst) ? one : worst), desired);
    if (lacking(size) <= 0) return;
    const room = `${counted(subnets.length, 'Availability Zone')} can hold only ${counted(subnets.length * perZone(size), 'Spot node')}`;
    yield [
      'synkti:zoneShare',
      `With ${name}: ${percent} and ${size} nodes, ${room}. So ${counted(lacking(size), onDemandBase > 0 ? 'more node' : 'node')} will be On-Demand even while Spot is plentiful. To avoid that cost, select subnets in more zones, or raise the percentage.`,
    ];
  }
}
