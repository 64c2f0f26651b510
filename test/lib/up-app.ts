/** Runs the app that `synkti up` writes in this process, with the construct's source. */
import * as cdk from 'aws-cdk-lib';
import * as synkti from '../../lib/index.js';
import { appContext, appSource, marksSource, type UpCluster } from '../../tools/cli/up/app.js';
import { packageRoot } from '../../tools/client/own-files.js';
import { newApp, quickly } from './synth.js';

export function stackOfUp(cluster: UpCluster, outdir: string): cdk.Stack {
  const app = newApp({ outdir, context: JSON.parse(appContext(cluster)) });
  const source = appSource(cluster, packageRoot())
    .replace(/^import .*/gm, '')
    .replace('new App()', 'app');
  const names = { ...synkti, app, ec2: cdk.aws_ec2, Size: cdk.Size, Stack: cdk.Stack };
  const run = new Function(...Object.keys(names), `${source}${marksSource(cluster.record)}return stack;`);
  return quickly(() => run(...Object.values(names)));
}
