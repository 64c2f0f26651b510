/**
 * A scientist runs a Snakefile that knows nothing of Synkti, as docs/snakemake.md says. The nodes of a rehearsal install
 * Snakemake from PyPI, and MAFFT and datamash from conda-forge. Run it with `node test/integ/journeys/snakemake.ts`
 * after `npm run prepack`. It needs Python 3.11, Git, and micromamba. With `all`, it also edits the Snakefile, lets rules
 * fail, cancels 200 jobs, and runs the workflows of the other snakemake-*.ts files.
 */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { check, journey, ROOT, say, type User } from './shell.ts';
import { runDifficultJobs } from './snakemake-jobs.ts';
import { runWholeWorkflows } from './snakemake-whole.ts';

const PROGRAMS = 'mafft=7.526 datamash=1.9';
const RESULTS = ['aligned.fa', 'lengths.tsv', 'report.txt'];

/** A diamond. The alignment waits for a file, so that the interruption finds it running on a machine of any speed. */
const SNAKEFILE = `envvars: "GATE"

rule report:
    input: "aligned.fa", "lengths.tsv"
    output: "report.txt"
    run:
        gaps = open(input[0]).read().count("-")
        open(output[0], "w").write(f"{gaps} gaps, lengths {open(input[1]).read()}")

rule mutate:
    input: "gene.txt"
    output: "variants.fa"
    script: "scripts/mutate.py"

rule align:
    input: "variants.fa"
    output: "aligned.fa"
    threads: 2
    resources: mem_mib=700, runtime=90, synkti_priority=7
    shell: 'touch "$GATE.reached"; until [ -e "$GATE" ]; do sleep 1; done; mafft --quiet --thread {threads} {input} > {output}'

rule lengths:
    input: "variants.fa"
    output: "lengths.tsv"
    shell: "awk '!/>/ {{ print length }}' {input} | datamash min 1 median 1 max 1 > {output}"

rule broken:
    output: "broken.txt"
    log: "broken.log"
    shell: "datamash sum 1 <<< seven 2> {log} > {output}"

rule on_gpu:
    output: "gpu.txt"
    resources: gpu=2
    shell: "touch {output}"

rule many:
    input: expand("many/{n}", n=range(200))

rule one_of_many:
    output: "many/{n}"
    shell: 'until [ -e "$GATE" ]; do sleep 1; done; touch {output}'
`;

const MUTATE = `import random

random.seed(1)
gene = open(snakemake.input[0]).read().strip()
with open(snakemake.output[0], "w") as out:
    for n in range(12):
        print(f">variant{n}", "".join(base for base in gene if random.random() > 0.05), sep="\\n", file=out)
`;

/** The nodes of a rehearsal do not get the variables of the shell, and these select and pin the packages. */
const PASSED = Object.entries(process.env).filter(([name]) =>
  /^(PIP_|SSL_CERT_|REQUESTS_CA_|https?_proxy|no_proxy)/i.test(name),
);

const APP = `import { App, Stack, aws_ec2 as ec2, aws_iam as iam, aws_s3 as s3 } from 'aws-cdk-lib';
import { SynktiCluster, Workload } from 'synkti';

const stack = new Stack(new App(), 'Lab', { env: { region: 'eu-west-1' } });
const role = new iam.Role(stack, 'Jobs', { assumedBy: new iam.ServicePrincipal('ecs-tasks.amazonaws.com') });
const files = new s3.Bucket(stack, 'Files', { bucketName: 'lab-files' });
files.grantReadWrite(role);
new s3.Bucket(stack, 'Empty', { bucketName: 'lab-empty' });
new SynktiCluster(stack, 'Lab', {
  vpc: new ec2.Vpc(stack, 'Vpc', { natGateways: 1 }),
  clusterName: 'lab',
  capacity: { desired: 1 },
  workload: Workload.tasks({ role, dataBuckets: [files], environment: ${JSON.stringify(Object.fromEntries(PASSED))} }),
});
`;

/** The job of the rehearsal hands its variables to the journey, and lasts as long as that. */
const JOB = 'env > job.env; echo "the job is" ready; until [ -e end ]; do sleep 1; done';

/** The checks of a cluster without a load balancer that do not depend on the speed of the machine. */
const CHECKS = [
  'Every lost node is replaced',
  'Each lost node gets exactly one replacement',
  "The stack's IAM policies allow every call",
];

const flow = (user: User): string => join(user.folder, 'flow');
const read = (user: User, path: string): string => readFileSync(join(user.folder, path), 'utf8');
const s3 = (user: User, call: string): string =>
  user.shell(`python -c "import boto3; boto3.client('s3').${call}"`, { cwd: flow(user) });

const snakemake = (user: User): string =>
  `snakemake --profile "$(synkti snakemake-profile)" --default-storage-prefix s3://lab-files/run ` +
  `--synkti-setup 'python3 install.py ${PROGRAMS} && echo installed >> ${user.folder}/setups'`;

interface Task {
  readonly id: string;
  readonly state: string;
}

const tasksOf = (user: User, ids: readonly string[]): readonly Task[] =>
  JSON.parse(user.shell(`synkti tasks list ${ids.join(' ')} --json`)).tasks;

const idsIn = (output: string, rule: string): string[] =>
  [...output.matchAll(new RegExp(`is the task (${rule}-[0-9a-f]+)\\.`, 'g'))].map(([, id = '']) => id);

async function interrupt(user: User): Promise<void> {
  const run = user.start(snakemake(user), flow(user));
  try {
    const [id] = idsIn(await run.shows(/is the task align-\w+\./), 'align');
    const show = `synkti tasks show ${id} --json`;
    await user.repeat('ls', /gate\.reached/);
    const { spec, lease } = JSON.parse(user.shell(show));
    const needs = [spec.cpus, spec.memoryMiB, spec.timeLimitMs, spec.priority].join(' ');
    check(needs === '2 700 5400000 7', 'the task has the threads, memory, run time, and options of its rule', needs);

    user.interrupt(`--node ${lease.attempts[0].instanceId} --output drill`);
    const ended = await user.repeat(show, /"end": "/);
    check(/"end": "(interrupted|handed-off)"/.test(ended), 'the interruption stops the job', ended);
    user.write('gate', '');
    const { code, output } = await run.ended;
    check(code === 0 && !/error|restart/i.test(output), 'Snakemake notices no interruption', output);
    const attempts: readonly { instanceId: string }[] = JSON.parse(user.shell(show)).lease.attempts;
    check(new Set(attempts.map(({ instanceId }) => instanceId)).size === 2, 'the job ran on two nodes');
  } finally {
    run.child.kill('SIGINT');
  }
  for (const name of RESULTS) {
    s3(user, `download_file('lab-files', 'run/${name}', '../${name}')`);
    check(read(user, name) === read(user, `local/${name}`), `${name} equals that of a local run`, read(user, name));
  }
  check(/^[1-9]\d* gaps/.test(read(user, 'report.txt')), 'the alignment has gaps');
  check(read(user, 'setups') === 'installed\n'.repeat(2), 'each node has installed the software once');
}

function edit(user: User): void {
  user.edit('flow/Snakefile', [['} gaps', '} holes']]);
  user.shell(`${snakemake(user)} --forcerun report`, { cwd: flow(user) });
  s3(user, "download_file('lab-files', 'run/report.txt', '../report.txt')");
  check(/ holes/.test(read(user, 'report.txt')), 'the job runs the edited Snakefile');
  check(read(user, 'setups') === 'installed\n'.repeat(2), 'the node installs nothing again');
}

function fail(user: User): void {
  const output = user.shell(`${snakemake(user)} --keep-going broken on_gpu`, { cwd: flow(user), codes: [1] });
  check(/\| .*invalid numeric value.*seven/.test(output), 'a failed rule shows its log file', output);
  check(/The task was refused.*2 GPUs/s.test(output), 'a job that fits no node fails alone, with the reason', output);
}

async function cancel(user: User): Promise<void> {
  rmSync(join(user.folder, 'gate'));
  const run = user.start(`${snakemake(user)} --verbose many`, flow(user));
  const shown = await run.shows(/Checked 200 tasks in .* s/).finally(() => run.child.kill('SIGINT'));
  for (const [line] of shown.matchAll(/(Submitted|Checked) \d+ tasks in .* s/g)) say(line);
  const { output } = await run.ended;
  const states = tasksOf(user, idsIn(output, 'one-of-many')).map(({ state }) => state);
  check(states.join() === Array(200).fill('canceled').join(), 'Ctrl-C cancels all 200 tasks', output);
}

await journey(async (user) => {
  user.installWithCdk();
  user.write('app.mjs', APP);
  for (const folder of ['local', 'flow']) {
    user.write(`${folder}/Snakefile`, SNAKEFILE);
    user.write(`${folder}/scripts/mutate.py`, MUTATE);
    user.write(`${folder}/gene.txt`, 'ATGGCGTACCTTGAGCATCGGATTACAGGCTAA'.repeat(6));
  }
  user.shell('cp node_modules/synkti/examples/conda/install.py flow/');
  user.shell('python3 -m venv venv && venv/bin/pip install --quiet --no-compile "$(synkti snakemake-profile)"');
  Object.assign(user.environment, {
    PATH: `${join(user.folder, 'venv/bin')}:${user.environment.PATH}`,
    GATE: join(user.folder, 'gate'),
    AWS_EC2_METADATA_DISABLED: 'true',
  });

  // Only the local run has these programs on its PATH.
  user.shell(`micromamba create --yes --quiet --prefix ./programs --channel conda-forge ${PROGRAMS}`);
  user.shell('touch gate && PATH=$PATH:$PWD/programs/bin snakemake --cores 2 -s local/Snakefile -d local && rm gate*');

  for (const name of process.argv[2] === 'all' ? ['kills', 'edits'] : []) {
    say(user.shell(`node test/integ/journeys/snakemake-${name}.ts`, { cwd: ROOT }));
  }

  const rehearsal = user.start(`synkti rehearse --app 'node app.mjs' --run '${JOB}' --run-limit 2h`);
  try {
    await rehearsal.shows(/the job is ready/);
    for (const [, name = '', value] of read(user, 'job.env').matchAll(/^((?:AWS|SYNKTI)_\w+)=(.*)$/gm)) {
      user.environment[name] = value;
    }
    s3(user, "upload_file('gene.txt', 'lab-files', 'run/gene.txt')");
    await interrupt(user);
    if (process.argv[2] === 'all') {
      edit(user);
      fail(user);
      await cancel(user);
      await runDifficultJobs(user);
      await runWholeWorkflows(user);
    }
  } finally {
    user.write('end', '');
    await rehearsal.ended;
  }
  const { output } = await rehearsal.ended;
  for (const text of CHECKS) check(output.includes(`PASS  ${text}`), `the rehearsal: ${text}`, output);
});
