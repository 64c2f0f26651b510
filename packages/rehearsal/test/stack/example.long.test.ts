/** Synthesizes the example app with the CDK, and deploys, changes, and deletes it in the emulator. */
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { CreateFleetCommand, EC2Client, TerminateInstancesCommand } from '@aws-sdk/client-ec2';
import { ListBucketsCommand, S3Client } from '@aws-sdk/client-s3';
import { parseSpec } from '@synkti/core/spec/parse';
import { deploy, type ResourceEvent, startEmulator } from '@synkti/emulator';
import { clientConfig } from '@synkti/emulator/test/endpoint';
import { eventually } from '@synkti/emulator/test/eventually';
import type { AwsEmulator, EmulatorEvent } from '@synkti/emulator/test/internals';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { NODE_MACHINE, planFromUserData } from '../../src/node/boot.ts';
import { templateHooks } from '../../src/stack/hooks.ts';
import { placesOf } from '../../src/stack/places.ts';

const ROOT = join(import.meta.dirname, '../../../..');
const REGION = 'us-east-1';
/** Replaces the agent after its bundle has been downloaded and verified. It reports its arguments and keeps running. */
const NODE =
  "process.stdout.write('node ' + JSON.stringify([process.argv.slice(1), process.env]) + '\\n'); setInterval(() => {}, 1000);";

let out: string;
let template: string;
let cloud: AwsEmulator;
const events: EmulatorEvent[] = [];

beforeAll(async () => {
  out = mkdtempSync(join(tmpdir(), 'synkti-example-'));
  const { app, context } = JSON.parse(readFileSync(join(ROOT, 'cdk.json'), 'utf8'));
  const { stderr } = await promisify(execFile)('sh', ['-c', app], {
    cwd: ROOT,
    env: {
      ...process.env,
      CDK_OUTDIR: out,
      CDK_DEFAULT_REGION: REGION,
      CDK_CONTEXT_JSON: JSON.stringify(context),
      // The validation of the template takes most of the time.
      CDK_VALIDATION: 'true',
    },
  });
  expect(stderr).not.toMatch(/ERROR/);
  const whole = JSON.parse(readFileSync(join(out, 'SynktiExample.template.json'), 'utf8'));
  // Their function waits in real time. test/integ rehearses the stack with them.
  const resources = Object.entries<{ Type: string; DependsOn?: string[] }>(whole.Resources);
  for (const [id, { Type }] of resources) if (/^Custom::Synkti(Slots|Proof)$/.test(Type)) delete whole.Resources[id];
  for (const [, one] of resources) one.DependsOn &&= one.DependsOn.filter((id) => id in whole.Resources);
  for (const id of Object.keys(whole.Outputs)) if (id.includes('DeploymentResult')) delete whole.Outputs[id];
  template = JSON.stringify(whole);
  const places = placesOf(JSON.parse(template), { region: REGION });
  const boot = planFromUserData();
  cloud = await startEmulator({
    seed: 'example',
    region: REGION,
    zones: places.zones.map((name) => ({ name, subnetId: `subnet-default-${name}` })),
    pools: places.pools.map((pool) => ({ ...pool, spotPrice: 0.03, onDemandPrice: 0.1, capacity: null })),
    launchDelayMs: 0,
    shutdownMs: 500,
    timeScale: 0.02,
    machine: {
      ...NODE_MACHINE,
      command: [],
      plan: async (node) => {
        const { command, environment } = await boot(node);
        return { environment, command: [command[0] ?? '', '-e', NODE, ...command.slice(1)] };
      },
    },
    onEvent: (event) => events.push(event),
  });
});

afterAll(async () => {
  await cloud?.stop();
  rmSync(out, { recursive: true, force: true });
});

test('finds the requirements of the template before the deployment', () => {
  const places = placesOf(JSON.parse(template), { region: REGION });
  expect(places.zones).toEqual(['us-east-1a', 'us-east-1b']);
  expect(places.clusters).toMatchObject([
    {
      cluster: 'web',
      desired: 6,
      onDemandBase: 0,
      workloads: [
        { name: 'main', kind: 'container', port: 80, healthPath: '/', image: 'public.ecr.aws/nginx/nginx:1.29' },
      ],
    },
  ]);
  expect(places.pools).toHaveLength(24);
  expect(places.subnets).toEqual([]);
});

test('reports a container without Docker or a stub, and leaves no resources', async () => {
  const input = { template: JSON.parse(template), assetsDir: out, stackName: 'Bare', hooks: templateHooks() };
  await expect(deploy(input, cloud)).rejects.toThrow(/--stub main=/);
  expect(cloud.s3.objects()).toEqual([]);
  expect(cloud.elb.targetGroups()).toEqual([]);
  expect(cloud.iam.roles()).toEqual([]);
});

test('deploys the example, boots its nodes, changes it, and deletes everything except retained resources', async () => {
  const resourceEvents: ResourceEvent[] = [];
  const stack = await deploy(
    {
      template: JSON.parse(template),
      assetsDir: out,
      stackName: 'SynktiExample',
      hooks: templateHooks({ stubs: { main: { command: [process.execPath, 'server.js'], inFlightPath: null } } }),
      onEvent: (event) => resourceEvents.push(event),
    },
    cloud,
  );
  const specOf = () => {
    const value = stack.standing().find(({ logicalId }) => logicalId.startsWith('WebSpec'))?.attributes.Value;
    const parsed = parseSpec(String(value));
    if (!parsed.ok) throw new Error(parsed.error);
    return parsed.value;
  };
  const spec = specOf();
  expect(spec.desired).toBe(6);
  expect(spec.workloads[0]).toMatchObject({ kind: 'process', port: 8080, command: [process.execPath, 'server.js'] });
  expect(spec.clusterUid).toMatch(/^[0-9a-f]{8}$/);
  const notes = stack.notes().map(({ text }) => text);
  expect(notes).toContain('Load balancers write no access logs.');
  expect(notes.find((text) => text.includes(' ami-'))).toMatch(
    /^The SSM parameter \/aws\/service\/.* has the value ami-/,
  );
  expect(cloud.elb.balancers()[0]?.listeners[0]?.url).toMatch(/:8080$/);

  // A node from the launch template runs the agent in the template, which it downloads with its own permissions.
  const ec2 = new EC2Client(clientConfig(cloud));
  const { Instances, Errors } = await ec2.send(
    new CreateFleetCommand({
      Type: 'instant',
      TargetCapacitySpecification: { TotalTargetCapacity: 1, DefaultTargetCapacityType: 'spot' },
      LaunchTemplateConfigs: [
        {
          LaunchTemplateSpecification: {
            LaunchTemplateId: spec.launch.templateId,
            Version: String(spec.launch.templateVersion),
          },
          Overrides: [
            {
              InstanceType: spec.launch.pools[0]?.instanceType as 'm5.large',
              SubnetId: spec.launch.pools[0]?.subnetId,
            },
          ],
        },
      ],
    }),
  );
  const instanceId = Instances?.[0]?.InstanceIds?.[0] ?? Errors?.[0]?.ErrorCode ?? '';
  const log = await eventually('the node starts', () => {
    const path = join(cloud.runDir, instanceId, 'agent.log');
    try {
      return /^node (.*)$/m.exec(readFileSync(path, 'utf8'))?.[1];
    } catch {
      return null;
    }
  });
  const [args, environment] = JSON.parse(log);
  expect(args).toEqual([expect.stringMatching(/\/node-files\/[0-9a-f]{16}\/agent\.mjs$/)]);
  expect(readFileSync(args[0], 'utf8')).toBe(readFileSync(join(ROOT, 'dist/agent.mjs'), 'utf8'));
  expect(environment.AWS_ENDPOINT_URL).toBe(cloud.endpoint);
  expect(events.filter(({ type }) => type === 'denied')).toEqual([]);

  // More slots and other user data create a new launch template version and a spec that names it.
  resourceEvents.length = 0;
  const changed = template
    .replace('\\"desired\\":6', '\\"desired\\":9')
    .replace('LimitNOFILE=65536', 'LimitNOFILE=32768');
  await stack.update({ template: JSON.parse(changed), assetsDir: out });
  expect(specOf()).toMatchObject({ desired: 9, launch: { templateVersion: 2 } });
  const updated = resourceEvents.filter(({ what }) => what === 'updated').map(({ type }) => type);
  expect(updated).toEqual(expect.arrayContaining(['AWS::EC2::LaunchTemplate', 'AWS::SSM::Parameter']));

  await ec2.send(new TerminateInstancesCommand({ InstanceIds: cloud.instances().map((one) => one.instanceId) }));
  ec2.destroy();
  const retained = await stack.delete();
  await stack.close();
  // Only retained resources remain.
  expect(retained.every(({ type }) => type === 'AWS::S3::Bucket')).toBe(true);
  expect(stack.resources()).toEqual({});
  expect([cloud.elb.balancers(), cloud.elb.targetGroups(), cloud.iam.roles(), cloud.functions.list()]).toEqual([
    [],
    [],
    [],
    [],
  ]);
  const s3 = new S3Client({ ...clientConfig(cloud), forcePathStyle: true });
  const { Buckets } = await s3.send(new ListBucketsCommand({}));
  s3.destroy();
  expect(Buckets?.map(({ Name }) => Name)).toEqual(retained.map(({ physicalId }) => physicalId));
});
