/** Runs the app that `synkti up` writes in this process, with the construct's source. */
import * as cdk from 'aws-cdk-lib';
import * as synkti from '../../lib/index.js';
import { appContext, appSource, marksSource, type UpCluster } from '../../tools/cli/up/app.js';
import { packageRoot } from '../../tools/client/own-files.js';
import { DEFAULT_QUALIFIER } from '../../tools/client/up/bootstrap.js';
import { NO_TEAM_SETTINGS } from '../../tools/client/up/team-settings.js';
import { newApp, quickly } from './synth.js';

/** The fields of a record that `up` fills if the user sets none of the flags for teams. */
export const PLAIN = { ...NO_TEAM_SETTINGS, qualifier: DEFAULT_QUALIFIER };

const subnets = [...'ab'].map((letter) => ({
  subnetId: `subnet-0000000${letter}`,
  zone: `eu-west-1${letter}`,
  routeTableId: 'rtb-1',
  gateway: 'nat-1',
}));
/** This uses each flag for teams. */
export const TEAM = {
  readBuckets: ['data'],
  writeBuckets: ['results'],
  policies: ['arn:aws:iam::aws:policy/AmazonS3FullAccess'],
  subnets: subnets.map(({ subnetId }) => subnetId),
  network: { vpcId: 'vpc-00000001', subnets },
  tags: ['Cost Center=München', 'note=new SynktiCluster totalVCpuMax: 1=2'],
  systemPackages: ['graphviz'],
  secrets: ['PIP_INDEX_URL'],
  qualifier: 'company',
};

export function stackOfUp(cluster: UpCluster, outdir: string): cdk.Stack {
  const app = newApp({ outdir, context: JSON.parse(appContext(cluster)) });
  const source = appSource(cluster, packageRoot())
    .replace(
      /^import (.*) from (.*);/gm,
      (_, names, from) => `const ${names.replaceAll(' as ', ': ')} = modules[${from}];`,
    )
    .replace('new App()', 'app');
  const names = { app, modules: { 'aws-cdk-lib': cdk, synkti } };
  const run = new Function(...Object.keys(names), `${source}${marksSource(cluster.record)}return stack;`);
  return quickly(() => run(...Object.values(names)));
}
