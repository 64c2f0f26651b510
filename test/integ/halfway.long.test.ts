/**
 * First deployments that stop halfway. One resource of an example stack is delayed until all resources that do not
 * depend on it exist and each schedule has run. Then it fails, or the deployment is canceled.
 *
 * By default, the test stops at a few resources. `SYNKTI_TEST_EVERY_RESOURCE=true` stops at each resource of each
 * example in turn.
 */
import { join } from 'node:path';
import type { ResourceEvent } from '@synkti/emulator';
import { type AwsEmulator, deploy, parseTemplate, startEmulator } from '@synkti/emulator';
import { eventually } from '@synkti/emulator/test/eventually';
import { creationOrder, dependencyGraph, type Graph } from '@synkti/emulator/test/internals';
import { placesOf } from '@synkti/rehearsal/app';
import { clientConfig, remainingResources, templateHooks, withoutWait } from '@synkti/rehearsal/test/internals';
import { Stack } from 'aws-cdk-lib';
import { describe, expect, it } from 'vitest';
import { EXAMPLES } from '../lib/examples.ts';
import { newApp } from '../lib/synth.ts';

const REGION = 'eu-west-1';
const EVERY_RESOURCE = process.env.SYNKTI_TEST_EVERY_RESOURCE === 'true';
/** A slow resource that the spec does not need, and one that fails when the nodes already run. */
const SAMPLES: Readonly<Record<string, RegExp>> = {
  'web-service': /Listener[0-9A-F]{8}$|FallbackSchedule[0-9A-F]{8}$/,
  'gpu-batch': /FallbackDeadLettersPolicy/,
};

interface Example {
  readonly template: unknown;
  readonly assetsDir: string;
  readonly graph: Graph;
}

function synthesize(name: string): Example {
  const context = { 'synkti:bundles': join(import.meta.dirname, '../../dist'), 'aws:cdk:disable-asset-staging': false };
  const app = newApp({ context });
  const cluster = EXAMPLES[name]?.(app);
  if (cluster === undefined) throw new Error(`There is no example ${name}.`);
  const assembly = app.synth();
  // The nodes of this test do not boot, so a deployment would wait for a healthy one until `bootTimeout`.
  const template = withoutWait(assembly.getStackArtifact(Stack.of(cluster).artifactId).template);
  const graph = dependencyGraph(parseTemplate(template).Resources, () => true);
  return { template, assetsDir: assembly.directory, graph };
}

/** The resources that CloudFormation creates while it waits for `slow`. */
function independentOf(graph: Graph, slow: string): Set<string> {
  const independent = new Set<string>();
  for (const id of creationOrder(graph)) {
    if (id !== slow && [...(graph.get(id) ?? [])].every((needed) => independent.has(needed))) independent.add(id);
  }
  return independent;
}

async function runSchedules(cloud: AwsEmulator): Promise<void> {
  const schedules = cloud.bus.rules().filter(({ ScheduleExpression }) => ScheduleExpression !== undefined);
  for (const { Arn, Input = '{}' } of schedules.flatMap(({ targets }) => [...targets.values()])) {
    await cloud.functions.invoke(Arn, Input);
  }
}

/** Returns the error of the deployment, and the resources that remain after its rollback. */
async function stopAt({ template, assetsDir, graph }: Example, slow: string, how: 'fails' | 'is canceled') {
  const { zones, pools, subnets } = placesOf(template, { region: REGION });
  const cloud = await startEmulator({
    seed: slow,
    region: REGION,
    zones: zones.map((name) => ({ name, subnetId: subnets.find(({ zone }) => zone === name)?.subnetId ?? name })),
    pools: pools.map((pool) => ({ ...pool, spotPrice: 0.03, onDemandPrice: 0.1, capacity: null })),
    launchDelayMs: 0,
    shutdownMs: 50,
    machine: null,
    // Otherwise EC2 refuses the launches of the reconciler.
    hasUsedSpot: true,
  });
  // An example attaches a policy to this role of the account.
  cloud.iam.createRole('ci');
  const missing = independentOf(graph, slow);
  const cancellation = new AbortController();
  async function beforeResource(id: string): Promise<void> {
    if (id !== slow) return;
    await eventually('all other resources exist', () => missing.size === 0);
    await runSchedules(cloud);
    if (how === 'fails') throw new Error('The resource took too long.');
    cancellation.abort();
  }
  try {
    const hooks = { ...templateHooks({ docker: true, gossip: 'local' }), beforeResource };
    // A cluster with tasks keeps its bucket.
    const kept = ['role ci'];
    const onEvent = ({ what, logicalId, physicalId }: ResourceEvent): void => {
      missing.delete(logicalId);
      if (what === 'retained') kept.push(`bucket ${physicalId}`);
    };
    const input = { stackName: 'Halfway', template, assetsDir, hooks, onEvent, signal: cancellation.signal };
    const error = await deploy(input, cloud).then(
      () => 'The deployment succeeded.',
      ({ message }: Error) => message,
    );
    const there = await remainingResources([], cloud, clientConfig(cloud));
    return { error, left: there.filter((one) => !kept.includes(one)) };
  } finally {
    await cloud.stop();
  }
}

describe.concurrent.each(Object.keys(EVERY_RESOURCE ? EXAMPLES : SAMPLES))('the example %s', (name) => {
  const example = synthesize(name);
  const ids = [...example.graph.keys()].filter((id) => EVERY_RESOURCE || SAMPLES[name]?.test(id));

  it.each(ids)('leaves nothing if %s fails late', async (id) => {
    const { error, left } = await stopAt(example, id, 'fails');
    expect(error).toMatch(/The resource took too long\.$/);
    expect(left).toEqual([]);
  });

  it.each(ids.filter((id) => /Listener[0-9A-F]{8}$/.test(id)))('leaves nothing if it is canceled at %s', async (id) => {
    const { error, left } = await stopAt(example, id, 'is canceled');
    expect(error).toMatch(/Resource creation canceled$/);
    expect(left).toEqual([]);
  });
});
