/**
 * A deployment can add a subnet in which no node works. Its update still completes in the other zones, so the release
 * record remembers that subnet for the operator, until a node serves there.
 */
import type { Spec } from '../spec/spec.ts';
import type { ReleaseRecord, Subnet } from './record.ts';
import { acceptedVersions } from './verdicts.ts';
import { subnetsOf } from './versions.ts';

/** Returns the subnets that the spec did not have when one of the last two versions proved itself. */
export function addedSubnets({ launch }: Spec, record: ReleaseRecord | null): readonly Subnet[] {
  const earlier = acceptedVersions(record)
    .slice(0, 2)
    .map(({ subnets }) => subnets)
    .filter((subnets) => subnets !== undefined);
  return subnetsOf(launch.pools).filter(({ subnetId }) =>
    earlier.some((subnets) => subnets.every((subnet) => subnet.subnetId !== subnetId)),
  );
}
