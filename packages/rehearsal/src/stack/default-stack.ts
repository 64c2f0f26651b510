/** The stack of a rehearsal without the user's own. The flags edit its template, which `bin/rehearsed.ts` wrote. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isList, isObject, type JsonObject } from '@synkti/emulator';
import type { Load } from '@synkti/user-files';
import { CLUSTER, STACK, subnetOf } from '../pools.ts';
import type { Settings } from '../settings.ts';
import { mapResources, members, withSpec } from './change.ts';
import type { DeployedStack } from './settings.ts';

/** Shorter than the defaults, so that a rehearsal does not wait for the end of a recommendation. */
const POLICY = { atRiskMs: 150_000, unresponsiveTimeoutMs: 150_000, bootTimeoutMs: 300_000 };
/** A busy machine responds more slowly than AWS. In seconds of the load balancer. */
const HEALTH_TIMEOUT_S = 4;

/** @param directory folder with the template */
export function defaultStack(directory: string, settings: Settings): DeployedStack {
  const { location, workload, serves } = settings;
  const type = location.pools[0]?.instanceType ?? '';
  // The permissions of the nodes also name the Region and the type.
  const text = readFileSync(join(directory, `${STACK}.template.json`), 'utf8')
    .replaceAll('us-east-1', location.region)
    .replaceAll('m7g.large', type);
  return {
    name: STACK,
    template: withBalancer(
      withSpec(JSON.parse(text), CLUSTER, (spec) => editSpec(spec, settings)),
      settings,
    ),
    parameters: {},
    assetsDir: directory,
    cluster: { cluster: CLUSTER },
    stubs: {},
    docker: false,
    portOf: {},
    ports: [workload.port],
    imagesNotRun: [],
    workload,
    serves,
    remarks: [],
    before: [],
    warnings: [],
  };
}

function editSpec({ launch, workloads, policy, ...spec }: JsonObject, settings: Settings): object {
  const { nodes, load, location, workload, serves, tasks } = settings;
  const [service, queue] = (isList(workloads) ? workloads : []).filter(isObject);
  const { name, command, workingDirectory, port, environment, healthPath, inFlightPath } = workload;
  const program = { name, command, workingDirectory, port, environment, inFlightPath };
  return {
    ...spec,
    desired: nodes,
    ...(load === null ? {} : { scaling: scalingOf(nodes, load) }),
    launch: {
      ...members(launch),
      instanceTypes: [...new Set(location.pools.map(({ instanceType }) => instanceType))],
      subnets: location.zones.map((zone) => ({ zone, subnetId: subnetOf(zone) })),
    },
    workloads: [
      ...(serves ? [{ ...service, ...program, health: { path: healthPath } }] : []),
      ...(tasks === null
        ? []
        : [
            {
              ...queue,
              memoryMiB: tasks.memoryMiB,
              maxTasks: tasks.perNode,
              suspend: tasks.suspend ?? undefined,
            },
          ]),
    ],
    policy: {
      ...POLICY,
      deregistrationDelayMs: 1_000 * delayOf(settings),
      // The answers of a model need the whole notice.
      requestMs: settings.llm === null ? members(policy).requestMs : undefined,
    },
  };
}

/** The nodes have 80% of their target at the start of the load. */
const scalingOf = (nodes: number, load: Load) => ({
  min: nodes,
  max: 4 * nodes,
  targets: [{ metric: 'requests', perNode: Math.max(1, (load[0] ?? 1) / nodes / 0.8) }],
  scaleOutCooldownMs: 3_000,
  scaleInCooldownMs: 150_000,
});

/** The deregistration delay, in seconds of the load balancer. */
const delayOf = ({ timings }: Settings): number =>
  Math.ceil(timings.deregistrationDelayMs / 1_000 / timings.balancerScale);

function withBalancer(template: unknown, settings: Settings): unknown {
  const { workload, location } = settings;
  const changes: Readonly<Record<string, object>> = {
    'AWS::ElasticLoadBalancingV2::LoadBalancer': { Subnets: location.zones.map(subnetOf) },
    'AWS::ElasticLoadBalancingV2::TargetGroup': {
      HealthCheckPath: workload.healthPath,
      HealthCheckTimeoutSeconds: HEALTH_TIMEOUT_S,
      TargetGroupAttributes: [{ Key: 'deregistration_delay.timeout_seconds', Value: String(delayOf(settings)) }],
    },
  };
  return mapResources(template, (resource) => {
    const change = changes[String(resource.Type)];
    return change === undefined
      ? resource
      : { ...resource, Properties: { ...members(resource.Properties), ...change } };
  });
}
