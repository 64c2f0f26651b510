/** Compares what `synkti up` derives and promises with the template that the construct makes of it. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { packagePath } from '@synkti/client/terminal';
import {
  chooseTypes,
  GPU_MODELS,
  IDLE_USD_PER_MONTH,
  maxPriceWithinLimits,
  rootVolumeOf,
} from '@synkti/client/test/internals';
import { ALL_TYPES, MAX_NODES, readCost } from '@synkti/client/up';
import { gpuModelsOf, hasGpus } from '@synkti/core/hardware/gpu-models';
import { NODE_PACKAGES } from '@synkti/diagnostics/test/internals';
import { Template } from 'aws-cdk-lib/assertions';
import { afterAll, expect, it } from 'vitest';
import { complaints } from './synth.ts';
import { PLAIN, stackOfUp } from './up-app.ts';

const region = 'us-east-1';
const zones = [...'abcdef'].map((letter) => region + letter);
const root = mkdtempSync(join(tmpdir(), 'synkti-up-app-'));
afterAll(() => rmSync(root, { recursive: true }));

it.each<[readonly string[], number]>([
  [[], 2],
  [[], 5],
  [[], 128],
  [['T4'], 5],
  [['L4'], 128],
  [['H200'], 192],
  [GPU_MODELS, 3_840],
])('writes a valid app for the GPUs %j and %d vCPUs, in six zones', (gpus, maxVcpus) => {
  const types = chooseTypes(gpus, maxVcpus, { region, zones, types: ALL_TYPES });
  expect([gpuModelsOf(types), types.every(hasGpus)]).toEqual([[...gpus].sort(), false]);
  const record = { ...PLAIN, release: '0.7.0', gpus, maxVcpus, python: '3.13', zones, types };
  const cluster = { cluster: 'a'.repeat(24), account: '123456789012', region, record };
  const stack = stackOfUp(cluster, mkdtempSync(join(root, 'out-')));
  const template = Template.fromStack(stack);
  expect(complaints(stack)).toEqual([]);
  const parameters = JSON.stringify(template.findResources('AWS::SSM::Parameter')).replaceAll('\\', '');
  expect(JSON.parse(/"instanceTypes":(\[.*?\])/.exec(parameters)?.[1] ?? '[]').sort()).toEqual([...types].sort());
  const volume = JSON.stringify(rootVolumeOf(record)).slice(1, -1);
  for (const text of [volume, `"max":${MAX_NODES},`, `"totalVCpuMax":${maxVcpus}`, 'PYTHON":"3.13"', ',up=0.7.0']) {
    expect(parameters).toContain(text);
  }
});

function templateOf(idleTimeoutSeconds: number | null): string {
  const types = chooseTypes([], 128, { region, zones, types: ALL_TYPES });
  const record = {
    ...PLAIN,
    release: '0.9.0',
    gpus: [],
    maxVcpus: 128,
    python: '3.12',
    zones,
    types,
    idleTimeoutSeconds,
  };
  const stack = stackOfUp({ cluster: 'a', account: '123456789012', region, record }, mkdtempSync(join(root, 'out-')));
  expect(complaints(stack)).toEqual([]);
  return JSON.stringify(Template.fromStack(stack)).replace(/\\n/g, '\n').replaceAll('\\', '');
}

it.each([0, 1_800, 86_400])('gives all nodes an idle timeout of %d s', (seconds) => {
  const template = templateOf(seconds);
  expect(template).toContain(`"scaleInCooldownMs":${seconds * 1_000}`);
  expect(template).not.toContain('"hasDefaultCooldown":true');
});

it('has no null in its template, which CloudFormation would refuse', () => {
  expect(templateOf(null)).not.toMatch(/"(permissionsBoundary|volumeKey|idleTimeoutSeconds)":null/);
});

it('installs the packages with which verify-aws measures a start', () => {
  const template = templateOf(null);
  const needed = [...template.matchAll(/\bneed \S+ (\S+)|for p in ([^;]+);/g)].flatMap(
    ([, one, list]) => one ?? list?.split(' '),
  );
  // The image has these.
  const missing = needed.filter((name) => name !== 'awscli-2' && name !== 'util-linux');
  expect(new Set(missing)).toEqual(new Set(NODE_PACKAGES));
});

it('finds the dearest nodes within the limits of vCPUs and of nodes', () => {
  const nodes = [
    { vCpus: 4, usd: 10 },
    { vCpus: 6, usd: 12 },
  ];
  expect([3, 7, 10, 80, 1_000].map((limit) => maxPriceWithinLimits(nodes, limit))).toEqual([0, 12, 22, 200, 240]);
});

it('prices the worst case at twice the limit, without a node that exceeds the limit by itself', async () => {
  const emulator = { endpoint: 'http://127.0.0.1', client: async () => ({}) } as never;
  const costOf = (maxVcpus: number, types: readonly string[]) =>
    readCost(emulator, { ...PLAIN, release: '0.9.0', gpus: [], maxVcpus, python: '3.13', zones, types });
  for (const [limit, types] of [
    [128, ['m6i.large']],
    [4, ['m6i.xlarge', 'g6.2xlarge']],
  ] as const) {
    const { maxUsdPerHour, worstUsdPerHour } = await costOf(limit, types);
    expect(worstUsdPerHour).toBeCloseTo(2 * maxUsdPerHour, 1);
  }
});

it('has the idle cost that the manual calculates', () => {
  expect(readFileSync(packagePath('docs/cost.md'), 'utf8')).toContain(`**$${IDLE_USD_PER_MONTH}** in a month without`);
});
