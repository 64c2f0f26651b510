/** Deploys ordinary apps in the emulator, without nodes. */
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseSpec } from '@synkti/core/spec/parse';
import { specParameterName } from '@synkti/core/spec/spec';
import { startEmulator } from '@synkti/emulator';
import type { AwsEmulator } from '@synkti/emulator/test/internals';
import { stackOfAssembly } from '@synkti/rehearsal/app';
import {
  answerTo,
  DeployedStacks,
  type FoundStack,
  requiredResources,
  templateHooks,
} from '@synkti/rehearsal/test/internals';
import { App } from 'aws-cdk-lib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { APPS } from './apps.ts';
import { COMPANY_APPS } from './company-apps.ts';
import { QUICK } from './synth.ts';

/** Replaces the function of the cluster's custom resources, which would wait for nodes. */
const ANSWERS = `export const handler = async ({ ResponseURL, PhysicalResourceId = 'x' }) => {
  const { request } = await import('node:https');
  const Data = { Names: 'm7i.large', InstanceTypes: '["m7i.large"]', Shortage: '', Nodes: '0', Result: 'No nodes.' };
  const body = JSON.stringify({ Status: 'SUCCESS', PhysicalResourceId, Data });
  await new Promise((resolve) => request(ResponseURL, { method: 'PUT', headers: { 'content-length': body.length } }, resolve).end(body));
};`;

const folder = mkdtempSync(join(tmpdir(), 'synkti-apps-'));
const bundles = join(folder, 'bundles');
cpSync(join(import.meta.dirname, 'bundles'), bundles, { recursive: true });
writeFileSync(join(bundles, 'lambda/lifecycle/index.mjs'), ANSWERS);
let cloud: AwsEmulator;
beforeAll(async () => {
  const zones = ['a', 'b', 'c'].map((letter) => ({ name: `eu-west-1${letter}`, subnetId: `subnet-${letter}` }));
  cloud = await startEmulator({ seed: 'apps', region: 'eu-west-1', zones, pools: [], machine: null });
});
afterAll(async () => {
  await cloud.stop();
  rmSync(folder, { recursive: true, force: true });
});

/** The forms of values in the environment of the workloads. */
const FORMS: Readonly<Record<string, RegExp>> = {
  ACCESS: /^fsap-[0-9a-f]{17}$/,
  API: /^https:\/\//,
  BASTION: /^\d+(?:\.\d+){3}$/,
  CLICKS: /^Shop-\w+-[0-9a-f]{12}$/,
  DB_ADDRESS: /^[\w.-]+\.rds\.eu-west-1\.amazonaws\.com:3306$/,
  DB_HOST: /^[\w.-]+\.rds\.eu-west-1\.amazonaws\.com$/,
  DB_PORT: /^5432$/,
  FILES: /^fs-[0-9a-f]{17}$/,
  FLOW: /^arn:aws:states:eu-west-1:123456789012:stateMachine:[\w-]+$/,
  HOST: /^[\w.-]+\.rds\.eu-west-1\.amazonaws\.com$/,
  IMAGE: /^ami-[0-9a-f]{17}$/,
  JOB: /^arn:aws:/,
  LEVEL: /^level$/,
  OFFICE: /^sg-[0-9a-f]{17}$/,
  QUEUE: /^http.*\/123456789012\/\w+-\w+-[0-9a-f]{12}$/,
  REDIS: /^redis:\/\/[\w.-]+\.elasticache\.eu-west-1\.amazonaws\.com:6379$/,
  SEARCH: /^https:\/\/[\w.-]+\.amazonaws\.com$/,
  SITE: /^http:\/\/[\w.-]+\.s3-website-eu-west-1\.amazonaws\.com$/,
  STREAM: /^arn:aws:dynamodb:eu-west-1:123456789012:/,
  SYNKTI_DATA_BUCKETS: /^[a-z0-9. -]*$/,
  TABLE: /^(?:Shop|Data)-\w+-[0-9a-f]{12}$/,
};

/** Runs an app with the answers of its lookups, as `synkti rehearse --app` does. */
function synthesize(make: (app: App) => unknown, stack: string | null): FoundStack {
  const answers: Record<string, unknown> = {};
  for (;;) {
    const app = new App({
      ...QUICK,
      outdir: mkdtempSync(join(folder, 'app-')),
      context: {
        'aws:cdk:enable-asset-metadata': true,
        'synkti:bundles': bundles,
        ...answers,
      },
    });
    make(app);
    const { directory, manifest } = app.synth();
    const missing = manifest.missing ?? [];
    for (const { key, provider, props } of missing) answers[key] = answerTo({ key, provider, props: { ...props } }, {});
    if (missing.length > 0) continue;
    return stackOfAssembly(directory, { stack, cluster: null, parameters: {}, region: 'eu-west-1' });
  }
}

const ALL = Object.entries({ ...APPS, ...COMPANY_APPS });

describe('deploys', () => {
  it.each(ALL)('%s', async (name, make) => {
    const found = synthesize(make, name.startsWith('stages') ? 'Prod/*' : null);
    const hooks = {
      ...templateHooks({ stubFor: () => ({ command: ['true'], inFlightPath: null }) }),
      required: requiredResources,
    };
    const stacks = new DeployedStacks({ cloud, hooks, parameters: {}, report: () => {} });
    await stacks.deploy(found.before, found);
    const parsed = parseSpec(cloud.parameter(specParameterName(found.cluster.cluster)) ?? '');
    expect(parsed).toMatchObject({ ok: true });
    const workloads = parsed.ok ? parsed.value.workloads : [];
    for (const [variable, value] of workloads.flatMap((one) => Object.entries(one.environment ?? {}))) {
      expect(value, variable).toMatch(FORMS[variable] ?? /^[\w.:/,-]+$/);
    }
    await stacks.delete();
    stacks.close();
  });
});
