/**
 * A new user adds a cluster, a bucket, a table, and an ECS cluster to the Python app of `cdk init`, and rehearses it with the
 * command of the wheel. Then the Python example of each release runs with the wheel. It needs Python 3 and a package registry.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { PREVIOUS } from '@synkti/testing/releases';
import { Duration, aws_ec2 as ec2, Stack } from 'aws-cdk-lib';
import manifest from '../../../package.json' with { type: 'json' };
import { newApp } from '../../lib/synth.ts';
import { type Library, loadRelease } from '../../released/programs.ts';
import { specsIn, unlistedChanges } from '../../released/specs.ts';
import { check, checkReport, journey, REHEARSED, ROOT, type User } from './shell.ts';

const CDK = join(ROOT, 'node_modules/.bin/cdk');
/** The oldest version that Synkti supports. A mirror of PyPI can lack the one that the CDK's command line would choose. */
const OLDEST_CDK = manifest.peerDependencies['aws-cdk-lib'].slice(1);

const STACK = `
        vpc = ec2.Vpc(self, "Vpc")
        s3.Bucket(self, "Uploads", auto_delete_objects=True, removal_policy=RemovalPolicy.DESTROY)
        key = dynamodb.Attribute(name="id", type=dynamodb.AttributeType.STRING)
        dynamodb.Table(self, "Orders", partition_key=key)
        ecs.Cluster(self, "Jobs", vpc=vpc)
        SynktiCluster(
            self, "Web", vpc=vpc, capacity=CapacityOptions(desired=6),
            workload=Workload.container(image="public.ecr.aws/nginx/nginx:1.29", port=80),
        )`;

/** The Python example in TypeScript. It gives the spec of a release without a build of that release's wheel. */
function specsOfExample({ RebalancePolicy, SynktiCluster, Workload }: Library, outdir: string) {
  const app = newApp({ outdir });
  const stack = new Stack(app, 'SynktiPython');
  new SynktiCluster(stack, 'Web', {
    vpc: new ec2.Vpc(stack, 'Vpc', { maxAzs: 2, natGateways: 1 }),
    clusterName: 'web',
    capacity: { desired: 6 },
    failover: { rebalance: RebalancePolicy.STANDBY, drainTime: Duration.seconds(90) },
    workload: Workload.container({ image: 'public.ecr.aws/nginx/nginx:1.29', port: 80, healthCheck: { path: '/' } }),
  });
  return specsIn(app.synth().stacks.map(({ template }) => template));
}

async function checkReleasedApp(user: User, cwd: string): Promise<void> {
  const folder = join(user.folder, PREVIOUS.version);
  mkdirSync(folder);
  const specs = specsOfExample((await loadRelease(PREVIOUS.commit, folder)).library, join(folder, 'cdk.out'));
  const path = join(folder, 'examples/cdk/python/app.py');
  const output = user.shell(`.venv/bin/python ${join(ROOT, 'test/released/python_apps.py')} ${path}`, { cwd });
  const { templates, errors } = JSON.parse(/^\{"templates".*/m.exec(output)?.[0] ?? '');
  const wrong = [...errors, ...unlistedChanges(specs, specsIn(templates))];
  check(wrong.length === 0, 'the Python example of the previous release has the same spec', wrong.join('\n'));
}

await journey(async (user) => {
  user.environment.XDG_CACHE_HOME = join(user.folder, 'cache');
  const cwd = join(user.folder, 'store');
  user.packWheels();
  const init = `${CDK} init app --language python --generate-only --lib-version ${OLDEST_CDK}`;
  user.shell(`mkdir store && cd store && ${init} && python3 -m venv .venv`);
  user.shell(`.venv/bin/pip install --quiet --no-compile -r requirements.txt ../wheels/synkti-*.whl`, { cwd });
  user.edit('store/store/store_stack.py', [
    [
      '    Stack,\n',
      '    RemovalPolicy, Stack, aws_dynamodb as dynamodb, aws_ec2 as ec2, aws_ecs as ecs, aws_s3 as s3,\n',
    ],
    [
      'from constructs import Construct',
      'from constructs import Construct\nfrom synkti import CapacityOptions, SynktiCluster, Workload',
    ],
    ['        # The code that defines your stack goes here', STACK],
  ]);
  const version = user.shell('.venv/bin/synkti --version', { cwd });
  check(/^\d+\.\d+\.\d+/.test(version), "the wheel's command runs", version);
  const loaded = user.shell(`.venv/bin/python -c "import sys, synkti; synkti.Executor; print('jsii' in sys.modules)"`, {
    cwd,
  });
  check(loaded === 'False\n', 'the API of the full wheel loads no CDK', loaded);
  const report = user.shell('source .venv/bin/activate && synkti rehearse --app --verbose', { ...REHEARSED, cwd });
  checkReport('the app of cdk init', report);
  check(/^Your image was not run: .*nginx:1\.29/m.test(report), 'the report names the image that was not run', report);
  const stubs = /^ {2}- Orders\w+ \(AWS::DynamoDB::Table\)\n {2}- Jobs\w+ \(AWS::ECS::Cluster\)$/m;
  check(stubs.test(report), 'the report lists the stubs of the table and the ECS cluster', report);
  check(/Custom::S3AutoDeleteObjects\) was deleted/.test(report), "the CDK's function empties the bucket", report);
  await checkReleasedApp(user, cwd);
});
