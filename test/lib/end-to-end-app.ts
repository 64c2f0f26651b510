/** Synthesizes the stacks of `verify-aws --end-to-end` in this process, with the construct's source. */
import { join } from 'node:path';
import type { App, Stack } from 'aws-cdk-lib';
import { timerStack, webStack } from '../../bin/end-to-end-app.ts';
import { newApp, quickly } from './synth.ts';

export const CLUSTERS = ['e2e-abc123-job', 'e2e-abc123-web'];

export function endToEndStacks(folder: string) {
  const env = { account: '123456789012', region: 'eu-west-1' };
  const zones = ['eu-west-1a', 'eu-west-1b'];
  const common = { env, qualifier: 'company', boundary: 'arn:aws:iam::123456789012:policy/limit' };
  const synthesize = (name: string, make: (stack: string, app: App) => Stack) => {
    const outdir = join(folder, name);
    const app = newApp({
      outdir,
      context: { [`availability-zones:account=${env.account}:region=${env.region}`]: zones },
    });
    const stack = quickly(() => make(`synkti-e2e-abc123-${name}`, app));
    app.synth();
    return { stack, path: join(outdir, stack.templateFile) };
  };
  const web = { ...common, cluster: 'e2e-abc123-web', nodes: 2, zones, types: null, hasBalancer: true, version: 'bad' };
  const timer = {
    ...common,
    run: 'abc123',
    prefix: 'synkti-e2e-abc123-',
    clusters: CLUSTERS,
    deadline: '2027-01-01T00:00:00Z',
  };
  return {
    web: synthesize('web', (stack, app) => webStack({ ...web, stack }, app)),
    timer: synthesize('timer', (stack, app) =>
      timerStack({ ...timer, stack, codeFolder: join(import.meta.dirname, 'bundles') }, app),
    ),
  };
}
