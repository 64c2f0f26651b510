/** Runs the app of `synkti up` in this process, with the construct's source. */

import { appContext, appInput, type UpCluster } from '@synkti/cli/test/internals';
import { DEFAULT_QUALIFIER, NO_TEAM_SETTINGS } from '@synkti/client/up';
import type { Stack } from 'aws-cdk-lib';
import { createUpStack } from '../../bin/up-app.ts';
import { newApp, quickly } from './synth.ts';

/** The fields of a record that `up` fills if the user sets none of the flags for teams. */
export const PLAIN = {
  ...NO_TEAM_SETTINGS,
  qualifier: DEFAULT_QUALIFIER,
  permissionsBoundary: null,
  volumeKey: null,
  idleTimeoutSeconds: null,
};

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
  permissionsBoundary: 'arn:aws:iam::111122223333:policy/boundary',
  volumeKey: 'arn:aws:kms:eu-west-1:111122223333:key/volumes',
};

export function stackOfUp(cluster: UpCluster, outdir: string): Stack {
  const app = newApp({ outdir, context: JSON.parse(appContext(cluster)) });
  return quickly(() => createUpStack(appInput(cluster), app));
}
