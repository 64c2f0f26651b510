/**
 * Five programs without checkpoints go through two interruptions, with the commands of docs/suspend.md and the packed
 * package. Then a program of `synkti run` moves with its dependencies. Run it as root with
 * `node test/integ/journeys/suspend.ts`. It needs Python 3, Java 17, and ffmpeg.
 */
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { check, journey, ROOT, type User } from './shell.ts';

/** The programs must still run at the second interruption, however fast the first move is. */
const SECONDS = 100;
const PROGRAMS = {
  memory: 'python3 memory.py',
  pipeline: 'sh pipeline.sh',
  video: 'sh video.sh',
  java: 'java Primes.java',
  pool: 'python3 pool.py',
};

/** Its instance types have three generations of CPUs. */
const APP = `import { App, Stack, aws_ec2 as ec2 } from 'aws-cdk-lib';
import { SynktiCluster, Workload } from 'synkti';

const stack = new Stack(new App(), 'Lab', { env: { region: 'eu-west-1' } });
const instanceTypes = ['m5.xlarge', 'm6i.xlarge', 'm7i.xlarge'].map((name) => new ec2.InstanceType(name));
// uv has its own list of certificate authorities, which lacks that of a company's package mirror.
const environment = process.env.SSL_CERT_FILE ? { SSL_CERT_FILE: process.env.SSL_CERT_FILE } : {};
new SynktiCluster(stack, 'Cluster', {
  vpc: new ec2.Vpc(stack, 'Vpc'),
  clusterName: 'lab',
  capacity: { desired: 1, instanceTypes },
  workload: Workload.tasks({ containers: false, maxTasksPerNode: 5, suspend: { criu: 'criu' }, environment }),
});
`;

/** Only its memory knows the number. It imports its dependency on the second node. */
const ALIGN = `import os, random, time

def token():
    return open(os.environ["SYNKTI_FENCING_TOKEN_FILE"]).read()

number, first = random.getrandbits(64), token()
print("number", number, flush=True)
while token() == first:
    time.sleep(0.2)
import six
open("aligned.txt", "w").write(f"{number} {six.__version__}")
`;

async function moveRun(user: User): Promise<void> {
  const page = readFileSync(join(ROOT, 'docs/suspend.md'), 'utf8');
  const [command = 'false'] = /^synkti run .*--suspend .*/m.exec(page) ?? [];
  user.write('project/align.py', ALIGN);
  user.write('project/requirements.txt', 'six==1.17.0\n');
  const run = user.start(command, join(user.folder, 'project'));
  try {
    const [, number] = /^number (\d+)\n/m.exec(await run.shows(/^number \d+\n/m)) ?? [];
    const node = JSON.parse(user.shell('synkti tasks show align --json')).lease.attempts[0].instanceId;
    user.interrupt(`--node ${node} --output drill`);
    await run.shows(/^Results: /m);
    const { code, output } = await run.ended;
    const results = user.shell('cd project/synkti-results/align && grep -r "" .');
    check(code === 0 && results === `./aligned.txt:${number} 1.17.0\n`, 'a program of run moves', results + output);
  } finally {
    run.child.kill('SIGINT');
  }
}

await journey(async (user) => {
  user.installWithCdk();
  user.write('app.ts', APP);
  user.shell('synkti bundle-criu');
  const names = Object.keys(PROGRAMS);
  const tasks = Object.entries(PROGRAMS).map(([id, command]) => {
    const common = { workdir: 'work', output: 'out', expected: '1h', memory: '1300MiB', suspend: true };
    return JSON.stringify({ id, command: `${command} ${SECONDS}`.split(' '), ...common });
  });
  user.write('tasks.jsonl', tasks.join('\n'));
  for (const folder of ['work', ...names.map((name) => `undisturbed/${name}`)]) {
    cpSync(join(ROOT, 'test/integ/programs'), join(user.folder, folder), { recursive: true });
  }
  const undisturbed = Object.entries(PROGRAMS).map(([name, command]) =>
    user.start(`sh -c 'mkdir out && ${command} ${SECONDS}'`, join(user.folder, 'undisturbed', name)),
  );

  const scenario = '--interrupt 0@15s --interrupt 0@85s --notice 60s --task-limit 10m';
  const report = await user.during(
    `synkti rehearse --app "npx tsx app.ts" --task-file tasks.jsonl ${scenario}`,
    async (shown) => {
      process.stdout.write(shown);
      for (const { ended } of undisturbed)
        check((await ended).code === 0, 'an undisturbed run succeeds', (await ended).output);
      for (const name of names) {
        user.shell(`synkti tasks get ${name} results/${name}`);
        const differences = user.shell(`diff -r undisturbed/${name}/out results/${name}`, { codes: null });
        check(differences === '', `the output of ${name} equals that of an undisturbed run`, differences);
      }
      await moveRun(user);
    },
  );
  const text = report.replace(/\s+/g, ' ');
  const count = (pattern: RegExp): number => text.match(pattern)?.length ?? 0;
  check(count(/Continued from an image/g) === 10 && count(/Started over/g) === 0, 'no task starts over', report);
  check(count(/The dump took [\d.]+ s\. The upload of/g) === 10, 'the report has the time of each dump', report);
  check(count(/and the restore [\d.]+ s\./g) === 10, 'and that of each restore', report);
});
