/** Workflows that need more than Snakemake's S3 storage gives. With the executor, each is right or refused with its cause. */
import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { check, type User } from './shell.ts';

/** A sample sheet by listing, a directory behind a checkpoint, a pipe, and a rule that needs more memory for its retry. */
const DIFFICULT = `(SAMPLES,) = glob_wildcards("reads/{sample}.txt")

def pieces(wildcards):
    folder = checkpoints.cut.get().output[0]
    return expand(f"{folder}/{{n}}.txt", n=sorted(glob_wildcards(f"{folder}/{{n}}.txt").n)) and ["lines", "grown", folder]

rule result:
    input: pieces
    output: "result"
    params: samples=sorted(SAMPLES)
    shell: "(echo {params.samples}; cat {input[0]} {input[1]}; ls {input[2]}) | xargs > {output}"

checkpoint cut:
    output: directory("pieces")
    shell: "mkdir -p {output}/empty; touch {output}/1.txt {output}/2.txt"

rule stream:
    output: pipe("stream")
    shell: "seq 7 > {output}"

rule lines:
    input: "stream"
    output: "lines"
    shell: "wc -l < {input} > {output}"

rule grow:
    output: "grown"
    retries: 1
    resources: mem_mib=lambda wildcards, attempt: 300 * attempt
    shell: "test {resources.mem_mib} = 600; echo {resources.mem_mib} > {output}"
`;

const IN_CONDA = `rule all:
    input: "a", "b"

rule place:
    output: "{name,a|b}"
    conda: "tools.yaml"
    shell: "command -v datamash > {output}"
`;

const DIFFERING = `rule one:
    output: "out"
    params: os.environ.get("GATE")
    shell: "touch {output}"
`;

/** The rule "mixed" has both a time and a value that only this machine has. */
const CHANGING = `import datetime, random, time, uuid
rule all:
    input: "stamp", "day", "coin", "name", "steady"
${Object.entries({
  stamp: 'time.strftime("%H:%M:%S")',
  day: 'datetime.date.today()',
  coin: 'random.random() + random.randint(0, 1)',
  name: 'uuid.uuid4().hex',
  steady: '7',
  mixed: `f"{time.time()}-{os.path.exists('reads/a.txt')}"`,
})
  .map(
    ([name, value]) =>
      `rule ${name}:\n    output: "${name}"\n    params: ${value}\n    shell: "echo {params} > {output}"`,
  )
  .join('\n')}
`;

/** The job needs no Apptainer before its node starts it, and that node has none. */
const IN_CONTAINER = 'rule one:\n    output: "out"\n    container: "tools.sif"\n    shell: "touch {output}"\n';

const GATED = `envvars: "GATE"
rule value:
    output: "value"
    params: text=config["text"]
    shell: 'if [ {params.text} = old ]; then until [ -e "$GATE" ]; do sleep 1; done; fi; echo {params.text} > {output}'
`;

/** The first submission loses its answer, after it has reached the queue. */
const LOSSY = `#!/bin/sh
if [ "$1" = submit ] && mkdir lost; then synkti "$@"; exit 1; fi
exec synkti "$@"
`;

const GROUPED = `import hashlib
rule all:
    input: [hashlib.shake_128(bytes([n])).hexdigest(100) for n in range(170)]
rule member:
    output: "{n}"
    log: "{n}.log"
    group: "many"
    shell: "echo the index is $((6 * 7)) days old > {log}; false"
`;

const ONE_RULE = 'rule one:\n    input: NAMES\n    output: "out"\n    shell: "cat {input} > {output}"\n';
const LISTING = `import glob\nNAMES = glob.glob("reads/*")\n${ONE_RULE}`;
const LITERAL = `def NAMES(wildcards):
    checkpoints.cut.get()
    return expand("pieces/{n}", n=glob_wildcards("pieces/{n}").n)
${ONE_RULE}checkpoint cut:\n    output: directory("pieces")\n    shell: "mkdir -p {output}; touch {output}/1"\n`;

/** The name of a workflow, its Snakefile, its flags, its error, and whether a task starts before the error. */
const REFUSED = [
  [
    'sheet',
    `NAMES = "reads/" + open("reads/a.txt").read() + ".txt"\n${ONE_RULE}`,
    '',
    /No such file.*reads\/a.txt/,
    false,
  ],
  ['listing', LISTING, '', /has 2 inputs here, and would have 0/, false],
  ['setup', LISTING, '--synkti-setup true', /other inputs on the node \(0 files\)/, true],
  ['moved', `workdir: "below"\nNAMES = []\n${ONE_RULE}`, '', /the Snakefile is outside/, false],
  ['at-once', `NAMES = []\n${ONE_RULE}`, '--immediate-submit --notemp', /before their inputs exist/, false],
  ['written', `shell("echo new > reads/a.txt")\nNAMES = "reads/a.txt"\n${ONE_RULE}`, '', /has changed reads/, false],
  ['absolute', `NAMES = os.path.abspath("reads/a.txt")\n${ONE_RULE}`, '', /Each path is in S3/, false],
  ['remote', `NAMES = glob_wildcards("only/{n}").n\n${ONE_RULE}`, '', /finds nothing, but S3 has only\/a/, false],
  ['differing', DIFFERING, '', /reads GATE,.*other `params`.*: one/s, false],
  ['mixed', CHANGING, 'mixed', /other `params`.*: mixed/, false],
  ['literal', LITERAL, '', /lists pieces, but the files of the checkpoint cut/, true],
] as const;

const python = (user: User, code: string): string =>
  user.shell(`python -c "import boto3; s3 = boto3.client('s3'); ${code}"`);
const read = (user: User, key: string): string =>
  python(user, `print(s3.get_object(Bucket='lab-files', Key='${key}')['Body'].read().decode())`).trim();
const command = (name: string, flags: string): string =>
  `snakemake --profile "$(synkti snakemake-profile)" --default-storage-prefix s3://lab-files/${name} ${flags}`;
const taskIds = (output: string): string[] => [...output.matchAll(/is the task ([\w-]+)\./g)].map(([, id = '']) => id);

function prepare(user: User, name: string, snakefile: string): string {
  user.write(`${name}/Snakefile`, snakefile);
  for (const sample of ['a', 'b']) user.write(`${name}/reads/${sample}.txt`, sample);
  python(
    user,
    `[s3.put_object(Bucket='lab-files', Key=f'${name}/{d}/{n}.txt', Body=n) for n in 'ab' for d in ('reads', 'only')]`,
  );
  return join(user.folder, name);
}

async function restart(user: User): Promise<void> {
  const cwd = prepare(user, 'restart', GATED);
  const first = user.start(command('restart', '--config text=old'), cwd);
  const [orphan] = taskIds(await first.shows(/is the task .*\./).finally(() => first.child.kill('SIGKILL')));
  user.write('restart/lossy', LOSSY);
  chmodSync(join(cwd, 'lossy'), 0o755);
  const output = user.shell(command('restart', '--nolock --synkti-program ./lossy --config text=new'), { cwd });
  const [{ state }] = JSON.parse(user.shell(`synkti tasks list ${orphan} --json`)).tasks;
  check(state === 'canceled' && read(user, 'restart/value') === 'new', 'a restart cancels the earlier task', output);
  check(/will try again/.test(output) && taskIds(output).length === 1, 'a lost answer submits no second task', output);
}

function keepCredentials(user: User): void {
  const cwd = prepare(user, 'private', `envvars: "API_TOKEN"\nNAMES = "reads/a.txt"\n${ONE_RULE}`);
  user.write('private/.env', 'A=1');
  user.shell('git init -q && git add .env', { cwd });
  const stopped = (): string => user.shell(`API_TOKEN=hunter22 ${command('private', '')}`, { cwd, codes: [1] });
  let output = stopped();
  check(/^\/\.env$[\s\S]*^!\/\.env$/m.test(output), 'a tracked .env stops a workflow', output);
  user.write('private/.synktiignore', '/.env');
  output = stopped();
  check(output.includes('secrets set API_TOKEN') && taskIds(output).length === 0, 'so does a token in envvars', output);
}

function keepBucket(user: User): void {
  const cwd = prepare(user, 'bucket', 'rule one:\n    output: "only"\n    shell: "touch {output}"\n');
  python(user, "s3.put_object(Bucket='lab-empty', Key='only', Body='')");
  user.shell(command('bucket', '--default-storage-prefix s3://lab-empty --delete-all-output'), { cwd });
  const left = python(user, "print(s3.list_objects_v2(Bucket='lab-empty')['KeyCount'])");
  check(left.trim() === '0', 'the bucket outlives its last object', left);
}

export function checkNotes(user: User): void {
  let output = user.shell(command('changing', ''), { cwd: prepare(user, 'changing', CHANGING) });
  const isNamed = /random value in: coin, day, name, stamp\.\nEach job computes its own value/.test(output);
  check(isNamed && /^\d\d:\d\d:\d\d$/.test(read(user, 'changing/stamp')), 'times and random values get a note', output);

  const cwd = prepare(user, 'container', IN_CONTAINER);
  output = user.shell(command('container', '--sdm apptainer'), { cwd, codes: [1] });
  const isTried = /Apptainer must be in the machine image for: one/.test(output) && taskIds(output).length === 1;
  check(isTried, 'only the node decides whether it has Apptainer', output);
}

export async function runDifficultJobs(user: User): Promise<void> {
  checkNotes(user);
  let output = user.shell(command('difficult', ''), { cwd: prepare(user, 'difficult', DIFFICULT) });
  const result = read(user, 'difficult/result');
  check(result === 'a b 7 600 1.txt 2.txt empty', 'listings, directories, pipes, and retries are right', result);
  check(taskIds(output).filter((id) => id.startsWith('grow')).length === 2, 'a retry is a new task', output);

  const cwd = prepare(user, 'conda', IN_CONDA);
  user.write('conda/tools.yaml', 'channels: [conda-forge]\ndependencies: [datamash=1.9]\n');
  user.shell(command('conda', '--sdm conda'), { cwd });
  const [a, b] = [read(user, 'conda/a'), read(user, 'conda/b')];
  check(a === b && a.includes('/python/snakemake/envs/'), "jobs share the conda environment of their node's setup", a);

  const flags = '--group-components many=170 --cores 1';
  output = user.shell(command('grouped', flags), { cwd: prepare(user, 'grouped', GROUPED), codes: [1] });
  check(
    /\| the index is 42 days old/.test(output),
    'a large group starts, and shows the log of its failed job',
    output,
  );

  for (const [name, snakefile, more, cause, startsTask] of REFUSED) {
    output = user.shell(command(name, more), { cwd: prepare(user, name, snakefile), codes: [1] });
    const isRight = cause.test(output) && /as one task/.test(output) && taskIds(output).length > 0 === startsTask;
    check(isRight, `the workflow "${name}" stops with its cause`, output);
  }
  await restart(user);
  keepCredentials(user);
  keepBucket(user);
}
