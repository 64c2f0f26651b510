/**
 * Boots nodes from their user data, with systemd and Docker, and interrupts one. Then AWS clients in containers ask for
 * their roles, processes ask for the node's, and a submitter tries to get the privileges of the agent. All of this
 * happens in the rehearsal's own network, which has no way out.
 *
 * Run it as root with `node test/integ/boot.ts` after `npm run build`. With the argument
 * `containers`, the cluster has `processes: false`. With `inspection`, a user also looks into tasks.
 */
import { createHash } from 'node:crypto';
import { readFileSync, readlinkSync } from 'node:fs';
import { buildImage } from '@synkti/agent/test/drivers/engine';
import { zip } from '@synkti/aws/zip';
import { openKey, workdirKey } from '@synkti/core/tasks/queue/keys';
import { taskFrom } from '@synkti/core/tasks/queue/submission';
import { wallMs } from '@synkti/core/time';
import { buildClientImage } from './clients/image.ts';
import { check, journey, ROOT, say, type User } from './journeys/shell.ts';
import { compareProbe } from './probe/compare.ts';

const IMAGE = 'public.ecr.aws/synkti-test/web:1';
const CLIENTS = 'public.ecr.aws/synkti-test/clients:1';
const only = process.argv[2] ?? '';
const CLI = `${process.execPath} ${ROOT}/dist/synkti.mjs`;
const WHO = 'echo "user $(id -u) $(grep CapEff /proc/self/status)"';

/** Commands that run in the network of the rehearsal. */
interface Submitter {
  readonly node: string;
  readonly synkti: string;
  readonly aws: string;
  upload(key: string, body: string | Uint8Array): void;
}

await journey(async (user) => {
  buildImage(IMAGE, 'CMD ["/bin/httpd", "-f", "-p", "80", "-h", "/"]');
  buildClientImage(user, CLIENTS);
  const app = `node test/lib/node/boot-app.ts ${IMAGE} ${CLIENTS} ${only}`;
  const flags = '--boot --notice 30s --wait 3m --interrupt 0@3s --keep';
  const rehearsal = user.start(`${CLI} rehearse --app '${app}' ${flags}`, ROOT);
  try {
    const shown = await rehearsal.shows(/The cluster runs until you press Ctrl-C[\s\S]*get-parameter/);
    say(shown.slice(0, shown.indexOf('The cluster runs')));
    const submitter = submitterOf(user, shown);
    await askForRoles(user, submitter);
    if (only !== 'containers') await askForNodeRole(user, submitter);
    if (only !== 'containers') await replaceSetpriv(user, submitter);
    if (only !== 'containers') runProject(user, submitter);
    if (only !== 'containers') compareProbe(user, `${submitter.synkti} run --cluster boot --cpus 1 --memory 256MiB`);
    await forgeSetup(user, submitter);
    if (only === 'inspection') await lookIntoTasks(user, submitter);
  } finally {
    rehearsal.child.kill('SIGTERM');
    await rehearsal.ended;
  }
  const { code, output } = await rehearsal.ended;
  check(code === 0, 'the rehearsal passes', output);
});

function submitterOf(user: User, shown: string): Submitter {
  for (const [, name = '', value] of shown.matchAll(/^ {2}export (\w+)=(.*)$/gm)) user.environment[name] = value;
  // The printed command opens a shell in the rehearsal's network. Here, each command takes the place of that shell.
  const inside = /nsenter .*(?= bash$)/m.exec(shown)?.[0];
  check(inside !== undefined, 'the rehearsal says how to reach its network', shown);
  const bucket = /s3:\/\/([^/]+)\//.exec(shown.slice(shown.indexOf('aws s3 ls')))?.[1];
  const aws = `${inside} aws --endpoint-url "$AWS_ENDPOINT_URL"`;
  return {
    aws,
    node: `${inside} ${process.execPath}`,
    synkti: `${inside} ${CLI}`,
    upload(key, body) {
      user.write('object', body);
      user.shell(`${aws} s3 cp object s3://${bucket}/${key}`);
    },
  };
}

/** The task has a network of its own, and the service uses that of its node. */
async function askForRoles(user: User, { synkti, aws }: Submitter): Promise<void> {
  const task = { id: 'clients', image: CLIENTS, args: ['/bin/python3', '/probe.py', 'reports', 'task'], retries: 0 };
  user.write('clients.jsonl', JSON.stringify(task));
  user.shell(`${synkti} submit clients.jsonl --wait --cluster boot`);
  for (const name of ['task', 'service']) {
    const output = await user.repeat(`${aws} s3 cp s3://reports/${name}/report -`, /boto3/);
    for (const client of ['boto3', 'JavaScript v2']) {
      const hasRole = new RegExp(`"${client}": "arn:aws:sts::\\d+:assumed-role/${name}/synkti-i-`).test(output);
      check(hasRole, `${client} has the role of the ${name}`, output);
    }
    check(output.includes(`"wrote ${name}/object"`), `object_store has the role of the ${name}`, output);
  }
}

/** The process with `needsInstanceMetadata` shows that the service answers, so only the node keeps the other one out. */
async function askForNodeRole(user: User, { synkti, node }: Submitter): Promise<void> {
  const logOf = (name: string): string => `${synkti} logs 1 --workload ${name} --cluster boot`;
  const service = / at (http:\S+)/.exec(await user.repeat(logOf('trusted'), / at http:/))?.[1];
  const forward = `${ROOT}/test/integ/node-role/forward.mjs`;
  const forwarder = user.start(`${node} ${forward} ${service} '${readlinkSync('/proc/self/ns/net')}'`);
  try {
    await forwarder.shows(/listening/);
    const trusted = await user.repeat(logOf('trusted'), /docker open credentials given/);
    const since = /\S+(?= user \d+ docker open credentials given)/.exec(trusted)?.[0] ?? '';
    let later: string[] = [];
    while (later.length === 0) {
      const lines = (await user.repeat(logOf('plain'), / user /)).match(/\S+ user .*/g) ?? [];
      later = lines.filter((line) => line > since);
    }
    check(
      later.every((line) => line.includes(' user 69999 docker EACCES credentials ECONNREFUSED ')),
      "a default process has its own user, and neither the node's role nor Docker",
      later.join('\n'),
    );
  } finally {
    forwarder.child.kill('SIGTERM');
    await forwarder.ended;
  }
}

async function replaceSetpriv(user: User, { synkti }: Submitter): Promise<void> {
  user.write('job/setpriv', `#!/bin/sh\necho replaced; ${WHO}\n`);
  const command = ['sh', '-c', `${WHO}; pwd -P; echo end of the task`];
  const task = { id: 'path', workdir: 'job', setup: WHO, command, env: { PATH: '.:/usr/bin:/bin' } };
  user.write('path.jsonl', JSON.stringify(task));
  user.shell(`chmod +x job/setpriv && ${synkti} submit path.jsonl --cluster boot`);
  const output = await user.repeat(`${synkti} tasks logs path --cluster boot`, /end of the task|replaced/);
  const isUnprivileged = /^user 7000\d CapEff:\s+0+$/m.test(output) && !output.includes('replaced');
  check(isUnprivileged, 'a task with its own setpriv in its PATH has its own user and no capabilities', output);
  check(output.includes('/var/lib/synkti/running/path/work\n'), 'its path does not depend on the execution', output);
}

/** Only here does a task of `synkti run` have a user of its own, who cannot write the node's data or packages. */
function runProject(user: User, { synkti }: Submitter): void {
  for (const version of [1, 2]) {
    const info = `probe-${version}.dist-info`;
    const files = {
      'probe/__init__.py': `print("probe ${version}")`,
      'huggingface_hub/__init__.py': '',
      'huggingface_hub/file_download.py': readFileSync(`${ROOT}/agent/test/tasks/execution/_hub.py`, 'utf8'),
      [`${info}/METADATA`]: `Metadata-Version: 2.1\nName: probe\nVersion: ${version}\n`,
      [`${info}/WHEEL`]: 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n',
      [`${info}/RECORD`]: '',
    };
    user.write(
      `fit/probe-${version}-py3-none-any.whl`,
      zip(Object.entries(files).map(([path, text]) => ({ path, bytes: Buffer.from(text) }))),
    );
  }
  user.write('fit/data/a', 'old\n');
  user.write('fit/code/show.sh', 'python3 -c "import probe"; cat ../data/a; python3 model.py');
  const model = 'import os, huggingface_hub.file_download as hub; print(os.path.isdir(hub.CACHE)); hub.load("weights")';
  user.write('fit/code/model.py', model);
  const cwd = `${user.folder}/fit/code`;
  user.shell('git init -q .. && git add . && git -c user.name=a -c user.email=a@example.com commit -qm first', { cwd });
  const run = (words: string): string =>
    user.shell(`${synkti} run --cluster boot --cpus 1 --memory 256MiB --project .. ${words}`, { cwd });
  const flags = "--data ../data --setup 'pip install --no-index probe-1-*.whl'";
  const first = run(
    `--id change ${flags} sh -ec 'pip install -q --no-index ../probe-2-*.whl; echo new > ../data/a; sh show.sh'`,
  );
  check(
    first.includes('probe 2\nnew\n') && first.includes('(1 file,'),
    'a task changes its packages and its data',
    first,
  );
  const second = run(`${flags} sh show.sh`);
  check(second.includes('probe 1\nold\n'), 'the next task has the original ones', second);
  // Of three tasks, two share a node. Only here does the agent lack the privileges of root.
  const loads = [first, second];
  if (!second.includes('cached weights')) loads.push(run(`${flags} python3 model.py`));
  check(loads.join().includes('False\ncached weights\n'), 'a later task gets a cached model', loads.join('\n'));
  const plain = run(
    `--git --results-from change sh -ec 'pip install -q --no-index ../probe-2-*.whl; git log --format=%s >> ../data/a; sh show.sh'`,
  );
  check(plain.includes('probe 2\nnew\nfirst\n'), 'a task without a setup has pip, Git, and earlier results', plain);
  run(`--id swept --image ${IMAGE} --each N=7 sh -c 'echo $0 > seen' 'n={N}'`);
  check(
    readFileSync(`${cwd}/synkti-results/swept/0/code/seen`, 'utf8') === 'n=7\n',
    'a container gets its folder and its value',
  );
}

/** `synkti submit` refuses a setup for a container, but a submitter can write the task to the bucket. */
async function forgeSetup(user: User, { synkti, upload }: Submitter): Promise<void> {
  const body = zip([{ path: 'a', bytes: Buffer.from('a') }]);
  const workdir = { sha256: createHash('sha256').update(body).digest('hex'), bytes: body.length };
  const parsed = taskFrom({ id: 'forged', image: IMAGE, workdir: '.', retries: 0 }, 'task', {
    wallMs: wallMs(Date.now()),
    newId: () => '',
    variable: () => undefined,
    pack: () => ({ ok: true, value: { ...workdir, setup: `${WHO}; exit 1` } }),
  });
  if (!parsed.ok) throw new Error(parsed.error);
  upload(workdirKey(workdir.sha256), body);
  upload(openKey(parsed.value), JSON.stringify(parsed.value));
  const output = await user.repeat(`${synkti} tasks logs forged --cluster boot`, /the task has a setup|CapEff/);
  check(!output.includes('CapEff'), 'a node refuses the setup of a container', output);
}

/** Of three tasks, two share a node. */
async function lookIntoTasks(user: User, { synkti }: Submitter): Promise<void> {
  user.environment.SYNKTI_CLUSTER = 'boot';
  const script = `sh -c 'echo "private $SYNKTI_TASK_ID" > $SYNKTI_OUTPUT_DIR/own; echo private log; sleep 3600'`;
  user.shell(`${synkti} submit --id look --array 0-2 --output out --memory 64MiB -- ${script}`);
  user.shell(`${synkti} submit --id boxed --image ${IMAGE} --output out --memory 64MiB -- ${script}`);
  const nodes = new Map<string, string>();
  for (const id of ['look-0', 'look-1', 'look-2', 'boxed']) {
    const output = await user.repeat(`${synkti} tasks exec ${id} --json -- 'cat $SYNKTI_OUTPUT_DIR/own'`, /private/);
    nodes.set(id, JSON.parse(output).instanceId);
  }
  const beside = (id: string) =>
    [...nodes].find(([name, node]) => name !== id && name !== 'boxed' && node === nodes.get(id))?.[0];
  const id = beside('look-0') === undefined ? 'look-1' : 'look-0';
  const exec = (task: string, line: string): string =>
    user.shell(`${synkti} tasks exec ${task} -- '${line}'`, { codes: null });
  const who = exec(id, `${WHO} > /dev/stdout; [ -O . ] && pwd`);
  check(
    new RegExp(`^user 7000\\d CapEff:\\s+0+\n/var/lib/synkti/running/${id}/work\n$`).test(who),
    "a command has the task's user and no capabilities",
    who,
  );

  const paths = {
    agent: `/var/lib/synkti/tasks/${id}.1.1/task.log`,
    other: `/var/lib/synkti/running/${beside(id)}/work/out/own`,
  };
  check(exec(beside(id) ?? '', `cat ${paths.other}`).includes('private'), 'the other task has its file at that path');
  for (const [name, path] of Object.entries(paths)) {
    const output = exec(
      id,
      `ln -s ${path} out/${name}; ln -sr ${path} out/near-${name}; ln ${path} out/hard-${name}; cat ${path}`,
    );
    check(
      /cat: .*Permission denied/.test(output) && !output.includes('private'),
      `a command cannot read ${path}`,
      output,
    );
    exec('boxed', `busybox ln -s ${path} $SYNKTI_OUTPUT_DIR/${name}`);
    for (const named of [path, `out/${name}`]) {
      const refusal = user.shell(`${synkti} tasks get ${id} live --live ${named}`, { codes: [2] });
      check(refusal.includes('leads out'), `a download refuses ${named}`, refusal);
    }
  }
  for (const task of [id, 'boxed']) {
    exec(task, 'umask 777; echo private > $SYNKTI_OUTPUT_DIR/locked');
    const notes = user.shell(`${synkti} tasks get ${task} --live .`);
    const found = user.shell(`grep -R private ${task}`);
    const isComplete = ['agent', 'other', 'locked'].every((name) => notes.includes(`out/${name} is left out`));
    check(
      isComplete && found === `${task}/out/own:private ${task}\n`,
      `a download has only what ${task} may read`,
      notes + found,
    );
  }
  const log = user.start(`${synkti} tasks logs -f boxed`);
  await log.shows(/private log/);
  user.shell(`${synkti} tasks cancel look boxed`);
  await log.ended;
}
