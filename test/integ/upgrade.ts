/**
 * Deploys this version over a cluster of the previous release, with traffic, tasks, and interruptions. One deployment
 * succeeds and is rolled back, and another one fails halfway. It also runs that release's command line against new data.
 * Run it with `node test/integ/upgrade.ts` after `npm run prepack`. It needs the repository's history.
 */

import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { releaseOf } from '@synkti/testing/releases';
import { buildRelease } from '../released/build.ts';
import { linkPackage, linkThisVersion } from '../released/install.ts';
import { checkCommandLine, compareJson, storeNewData } from './command-lines.ts';
import { leaveRealAccount } from './journeys/account.ts';
import { check, journey, REHEARSED, ROOT, type User } from './journeys/shell.ts';

const RELEASE = buildRelease(releaseOf().version);
const OLD = `node ${join(RELEASE, 'dist/synkti.mjs')}`;

const appWith = (options: string): string => `
import { App, CustomResource, Duration, Stack, aws_ec2 as ec2, aws_lambda as lambda, aws_ssm as ssm } from 'aws-cdk-lib';
import { SynktiCluster, Workload } from 'synkti';

const stack = new Stack(new App(), 'Shop', { env: { region: 'us-east-1' } });
const workload = Workload.container({ image: 'nginx:1.29', port: 80 });
const vpc = new ec2.Vpc(stack, 'Vpc');
const cluster = new SynktiCluster(stack, 'Web', { vpc, clusterName: 'web', workload, ${options} });
cluster.addWorkload(Workload.tasks());
`;

/** The deployment waits until this file exists, so that the moving task begins on an old node however slow the machine is. */
const waitingApp = (path: string): string => `${appWith('')}
const code = lambda.Code.fromInline(\`exports.handler = async (request) => {
  while (!require('fs').existsSync('${path}')) await require('timers/promises').setTimeout(200);
  const { StackId, RequestId, LogicalResourceId } = request;
  const body = JSON.stringify({ StackId, RequestId, LogicalResourceId, Status: 'SUCCESS', PhysicalResourceId: 'gate' });
  await fetch(request.ResponseURL, { method: 'PUT', body });
};\`);
const waiter = new lambda.Function(stack, 'Waiter', { code, handler: 'index.handler', runtime: lambda.Runtime.NODEJS_22_X, timeout: Duration.minutes(15) });
cluster.node.addDependency(new CustomResource(stack, 'Gate', { serviceToken: waiter.functionArn }));
`;

/** With a bake time, the wait has all of its stages already, so a longer timeout could add none. */
const NO_BAKE = 'deployment: { bakeTime: Duration.minutes(0) }';

/**
 * The longer timeout adds custom resources, which the rollback has to delete. The second parameter has the name of the
 * first, so the deployment fails after everything else has been updated and a new node serves.
 */
const FAILING_APP = `${appWith(`failover: { bootTimeout: Duration.minutes(30) }, ${NO_BAKE}`)}
const parameter = (id) => new ssm.StringParameter(stack, id, { parameterName: '/shop/color', stringValue: id });
parameter('Second').node.addDependency(parameter('First'), cluster);
`;

/** On a busy machine, health checks of all nodes can fail at the same time, so the number of serving nodes does not count. */
const ALWAYS = [
  /PASS Every task completes exactly once/,
  /PASS Every task has the correct result/,
  /PASS Every lost node is replaced/,
  /Requests: [1-9][\d,]* sent( \([^)]*\))?, 0 failed/,
];

/**
 * Takes the first step on an old node, the second on a new one, and the others on an old one again. Elsewhere it only
 * waits. It recognizes a node by the bytes of the agent that has started it.
 */
const movingTask = (log: string): string => `
agent=$(tr '\\0' '\\n' < /proc/$PPID/cmdline | grep '\\.mjs$')
node=unknown
cmp -s "$agent" ${RELEASE}/dist/agent.mjs && node=old
cmp -s "$agent" ${ROOT}/dist/agent.mjs && node=new
place="after step $(cat ck/step 2> /dev/null || echo 0) on $node"
case $place in
  'after step 0 on old') export STOP_AFTER=1 ;;
  'after step 1 on new') export STOP_AFTER=2 ;;
  'after step 2 on old') ;;
  *) echo "waits $place" >> ${log}; exec sleep 3600 ;;
esac
echo "works $place" >> ${log}
KINDS=link PAUSE=3600 exec sh steps.sh
`;

/** The previous release submits the task, and both download its result. */
const JOB = `set -ex
${OLD} submit --id moves --workdir project --checkpoint ck --checkpoint-interval none --notify none --output out -- sh moves.sh
${OLD} tasks follow moves
${OLD} tasks get moves by-old
synkti tasks get moves by-new
`;

await journey(async (user) => {
  leaveRealAccount(user);
  linkThisVersion(user);
  linkPackage(join(user.folder, 'old'), RELEASE);
  // test/lib validates the templates, which takes longer than their synthesis.
  user.environment.CDK_VALIDATION = 'false';
  const apps = {
    'old/app': appWith(''),
    'old/unbaked': appWith(NO_BAKE),
    app: waitingApp(join(user.folder, 'starts')),
    failing: FAILING_APP,
  };
  for (const [name, app] of Object.entries(apps)) {
    user.write(`${name}.mjs`, app);
    user.shell(`CDK_OUTDIR=${name}.out node ${name}.mjs`);
  }
  // Rehearsals take turns, because several at once overload two cores, and their leases expire.
  upgradeAndRollBack(user);
  failHalfway(user);
  await user.during('synkti rehearse --nodes 2 --tasks 2 --task-length 1s --interrupt 0@1s', async () => {
    compareJson(user, OLD);
    await storeNewData(user);
    await checkCommandLine(user, OLD);
  });
});

function rehearse(user: User, old: string, flags: string, shown: readonly RegExp[]): void {
  const output = user.shell(`synkti rehearse --upgrade-from old/${old}.out --wait 2m --verbose ${flags}`, REHEARSED);
  const text = output.replace(/\s+/g, ' ');
  for (const one of [...ALWAYS, ...shown]) check(one.test(text), one.source.replace('PASS ', ''), output);
}

function upgradeAndRollBack(user: User): void {
  const read = (path: string): string => readFileSync(join(user.folder, path), 'utf8');
  user.write('project/steps.sh', readFileSync(join(ROOT, 'test/stored/project/steps.sh')));
  user.write('project/moves.sh', movingTask(join(user.folder, 'starts')));
  user.write('job.sh', JOB);
  rehearse(user, 'app', "--app app.out --roll-back --run 'bash job.sh' --run-limit 15m", [
    /The current app replaces all nodes of the former one while N-1 nodes serve complete after/,
    /The former app replaces all nodes again:? complete after/,
  ]);
  const starts = read('starts');
  // A node that is interrupted before its checkpoint is stored makes the next one repeat the step.
  const places = [...new Set(starts.match(/(?<=^works ).*/gm))].join(', ');
  const wanted = 'after step 0 on old, after step 1 on new, after step 2 on old';
  check(places === wanted, `the task works ${wanted}`, starts);
  user.shell('mkdir plain && cd plain && KINDS=link sh ../project/steps.sh');
  for (const folder of ['by-old', 'by-new']) {
    const result = read(`${folder}/result`);
    check(result === read('plain/out/result'), `${folder} has the plain result`, result);
  }
}

function failHalfway(user: User): void {
  rehearse(user, 'unbaked', '--app failing.out --keep-logs logs', [
    /Second\w+ \(AWS::SSM::Parameter\) failed/,
    /rolled back, (\d) of \1 slots on the former version/,
    /PASS No other slot loses its node/,
  ]);
  // The emulator keeps the function's log, and a folder for each code that it has had.
  const lifecycle = 'logs/*/lambda/*LifecycleHandler*';
  const codes = user.shell(`ls -dtr ${lifecycle}/code-*`).trim().split('\n');
  const [, upgradedMs = 0, restoredMs = 0] = codes.map((path) => statSync(join(user.folder, path)).mtimeMs);
  user.shell(`cmp ${codes[0]}/index.mjs ${codes[2]}/index.mjs && ! cmp ${codes[0]}/index.mjs ${codes[1]}/index.mjs`);
  const log = user.shell(`grep -h '"message":"answered"' ${lifecycle}.log`);
  const answers = log
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const count = (wanted: string, sinceMs: number): number =>
    answers.filter(
      ({ type, status, timestamp }) => type === wanted && status === 'SUCCESS' && Date.parse(timestamp) >= sinceMs,
    ).length;
  check(count('Create', upgradedMs) > 0, 'the new function has created resources', log);
  // The others are deleted with the stack.
  check(count('Delete', restoredMs) === count('Create', 0), 'the old function has deleted them', log);
}
