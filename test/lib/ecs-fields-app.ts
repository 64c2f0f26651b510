/**
 * An app with the options that docs/migrate.md gives for the fields of an ECS container definition. Its container checks
 * the effect of each one from the inside, and starts its server only if all are right. test/integ/company.ts rehearses it.
 */
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  App,
  Duration,
  aws_ec2 as ec2,
  aws_ecs as ecs,
  aws_logs as logs,
  Size,
  Stack,
  aws_secretsmanager as secretsmanager,
  aws_ssm as ssm,
} from 'aws-cdk-lib';
import { FileSource, SynktiCluster, Workload } from '../../lib/index.ts';

const [image = '', folder = ''] = process.argv.slice(2);

const CHECKS = `
expect() { [ "$2" = "$3" ] || { echo "Wrong $1: $2 instead of $3"; exit 1; }; }
kibibytes() { busybox df -k "$1" | busybox awk 'NR == 2 { print $2 }'; }
expect command "$1" first-argument
expect workingDirectory "$PWD" /bin
expect user "$(busybox id -u):$(busybox id -g)" 1234:5678
expect environment "$COLOR" green
expect 'secret of Secrets Manager' "\${#PASSWORD}" 24
expect 'secret of Parameter Store' "$PLAN" gold
expect ulimits "$(ulimit -Sn) $(ulimit -Hn)" '777 888'
expect readonlyRootFilesystem "$(busybox awk '$2 == "/" { print substr($4, 1, 2) }' /proc/mounts)" ro
expect tmpfs "$(kibibytes /tmp)" 8192
expect sharedMemorySize "$(kibibytes /dev/shm)" 98304
expect mountPoints "$(cat /etc/shop/motd)" hello
expect dependsOn "$(wget -qO- http://127.0.0.1:9000/index.html)" ok
trap 'exit 0' TERM
touch /tmp/ready
httpd -f -p 8081 -h / &
httpd -f -p 8080 -h / &
wait`;

const files = mkdtempSync(join(folder, 'files-'));
writeFileSync(join(files, 'motd'), 'hello');

const app = new App();
const stack = new Stack(app, 'Fields', { env: { region: 'eu-west-1' } });
const password = new secretsmanager.Secret(stack, 'Password', { generateSecretString: { passwordLength: 24 } });
const plan = new ssm.StringParameter(stack, 'Plan', { stringValue: 'gold' });
const slowServer = "trap 'exit 0' TERM; sleep 2; httpd -f -p 9000 -h / & wait";
new SynktiCluster(stack, 'Web', {
  vpc: new ec2.Vpc(stack, 'Vpc', { maxAzs: 2, natGateways: 1 }),
  capacity: { desired: 2 },
  workloadLogGroup: new logs.LogGroup(stack, 'Logs'),
  workload: Workload.container({
    name: 'shop',
    image,
    entryPoint: ['/bin/sh', '-c', CHECKS, 'checks'],
    args: ['first-argument'],
    workingDirectory: '/bin',
    user: '1234:5678',
    environment: { COLOR: 'green' },
    secrets: { PASSWORD: ecs.Secret.fromSecretsManager(password), PLAN: ecs.Secret.fromSsmParameter(plan) },
    port: 8080,
    healthCheck: { command: ['CMD-SHELL', 'test -f /tmp/ready'], path: '/index.html', port: 8081, unhealthyAfter: 4 },
    startTimeout: Duration.minutes(5),
    stopTimeout: Duration.seconds(10),
    ulimits: [{ name: ecs.UlimitName.NOFILE, softLimit: 777, hardLimit: 888 }],
    readonlyRootFilesystem: true,
    tmpfs: [{ containerPath: '/tmp', size: 8 }],
    shmSize: Size.mebibytes(96),
    memory: Size.mebibytes(32),
    files: [{ source: FileSource.asset(files), path: '/etc/shop' }],
    sidecars: [
      { name: 'once', image, args: ['sh', '-c', 'echo done'], essential: false },
      {
        name: 'slow',
        image,
        args: ['sh', '-c', slowServer],
        healthCheck: { command: ['CMD', 'wget', '-qO-', 'http://127.0.0.1:9000/index.html'] },
      },
    ],
  }),
});
