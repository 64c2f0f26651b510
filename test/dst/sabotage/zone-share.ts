/** The sabotages of `capacity.maxZoneSpotPercent` and its default: see catalog.ts. */
import type { Sabotage } from './sabotage.ts';

const hint = /zone-share=(25|34|50)[\s\S]*shortage spot zone/;

export const ZONE_SHARE_SABOTAGES: readonly Sabotage[] = [
  {
    name: 'launches ignore the share of a zone',
    breaks: 'design/zones.md: a zone holds at most its share of Spot nodes',
    file: 'core/slots/plan.ts',
    from: "capacityType === 'spot' ? zoneSpotLimit(spec) : null",
    to: 'null',
    hint,
  },
  {
    name: 'launches at the same moment exceed the share',
    breaks: 'design/zones.md: a launch reads the records of the other slots',
    file: 'core/slots/provisioning-share.ts',
    from: 'const MAX_RECORDS = 12;',
    to: 'const MAX_RECORDS = 0;',
    hint,
  },
  {
    name: 'a zone stays beyond its share',
    breaks: 'design/zones.md: the nodes beyond the share are replaced',
    file: 'core/launches/voluntary.ts',
    from: 'candidates: nodesBeyondShare,',
    to: 'candidates: () => [],',
    hint: /zone-share=(25|34|50)[\s\S]*quota on-demand=0/,
  },
  {
    name: 'a Spot node within the share needs no probation',
    breaks: 'design/zones.md: an On-Demand node stays until its successor has been healthy for 15 minutes',
    file: 'core/node/drain/interruption.ts',
    from: '!awaitsProbation(state, step) &&',
    to: '',
    hint,
  },
  {
    name: 'an On-Demand node takes tasks during a probation',
    breaks: 'design/zones.md: only the successor takes new tasks',
    file: 'core/node/drain/tasks.ts',
    from: '|| isGuarantor(state)',
    to: '',
    hint: /25m when serving \S+ submit cpus=1 count=2/,
  },
  {
    name: 'a Spot successor stays beside a task that requires On-Demand',
    breaks: 'design/nodes.md: the node sends its Spot successor away',
    file: 'core/node/drain/interruption.ts',
    from: 'releaseSpotSuccessor(state, step);',
    to: '',
    hint: /25m when launch \S+ submit/,
  },
  {
    name: 'a sick node waits for a probation',
    breaks: 'design/zones.md: a sick node waits for no probation',
    file: 'core/node/drain/probation.ts',
    from: "old.workload !== 'healthy' || ",
    to: '',
    hint: /sicken on-demand/,
  },
  {
    name: 'the correction of a share ignores long tasks',
    breaks: 'design/failover.md: the reconciler skips a node with long tasks that cannot move',
    file: 'core/launches/voluntary.ts',
    from: "launch: 'spread', exemptFrom: [], waitsForTasks: true",
    to: "launch: 'spread', exemptFrom: []",
    hint: /deploy zone-share=/,
  },
  {
    name: 'one zone gets all nodes by default',
    breaks: 'design/zones.md: one zone does not hold all nodes of a service as Spot nodes',
    file: 'core/spec/zone-share.ts',
    from: 'spec.desired - 1',
    to: 'null',
    hint: /4m shortage spot zone=a[\s\S]*reclaim zone=a/,
  },
];
