/**
 * Lets a release fill a bucket in its own rehearsal, and stores the bucket in this folder:
 *
 *     node test/stored/record.ts VERSION
 *
 * It needs the history of Git, /usr/bin/python3, and a `python3` with cloudpickle. Never record a release again to make a
 * test pass, because users still have what it stored.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync } from 'node:fs';
import { homedir, hostname } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { inflateSync } from 'node:zlib';
import { GetObjectCommand, ListObjectsV2Command, S3Client } from '@aws-sdk/client-s3';
import { GetParametersByPathCommand, PutParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { unzip } from '@synkti/aws/zip';
import { isLater, releaseOf } from '@synkti/testing/releases';
import { check, journey, ROOT, type User } from '../integ/journeys/shell.ts';
import { buildRelease } from '../released/build.ts';
import { bytesOf, encoded, type Recording, type StoredObject, treeOf, valuesIn, writeRecording } from './recording.ts';

const { version } = releaseOf(process.argv[2]);
const since = (first: string): boolean => !isLater(first, version);
const PROJECT = join(import.meta.dirname, 'project');
const KINDS = since('0.2.0') ? 'link' : 'none';
const OUTPUT = since('0.3.0') ? '--output out' : '';
const SMALL = '--memory 64MiB --retries 0';
/** The node has room for only one such task. */
const LARGE = '--memory 4GiB';
const SAVES = `--checkpoint-interval none --notify none --env KINDS=${KINDS}`;
/** The first stop ends when the node drains, so the second checkpoint builds on the files of another node. */
const HALF = `${SAVES} --env STOP_AFTER=1,2 --env PAUSE=900`;
const FAILS = `${SAVES} --env STOP_AFTER=2 --env PAUSE=8`;
/** A command that names the second cluster submits tasks with whole-file checkpoints. */
const FORMATS = since('0.6.0') ? { chunks: 'rehearsal', whole: 'whole' } : { whole: 'rehearsal' };
const halfDone = [...Object.keys(FORMATS).map((name) => `half-${name}`), ...(since('0.7.0') ? ['half-run'] : [])];
const failed = halfDone.map((id) => id.replace('half', 'failed'));

/** Gives the user a copy of the release and a bare environment, so that the bucket says nothing about this machine. */
function prepare(user: User): void {
  const cloudpickle = execFileSync('python3', ['-c', 'import cloudpickle as c; print(*c.__path__, end="")']);
  cpSync(buildRelease(version), join(user.folder, 'release'), { recursive: true });
  cpSync(String(cloudpickle), join(user.folder, 'release/python/cloudpickle'), { recursive: true });
  cpSync(PROJECT, join(user.folder, 'project'), { recursive: true });
  user.write('.gitconfig', '[user]\nemail = user@example.com\n');
  user.shell(`mkdir bin && ln -s ${process.execPath} bin/node && chmod +x release/dist/synkti.mjs`);
  user.shell('ln -s ../release/dist/synkti.mjs bin/synkti');
  for (const name of Object.keys(user.environment)) delete user.environment[name];
  Object.assign(user.environment, {
    HOME: user.folder,
    PATH: `${user.folder}/bin:/usr/bin:/bin`,
    NO_COLOR: '1',
    NODE_COMPILE_CACHE: join(user.folder, 'compiled'),
    SYNKTI_CLUSTER: 'rehearsal',
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_REGION: 'us-east-1',
  });
}

function clientConfig({ environment }: User) {
  const { AWS_REGION: region = '', AWS_ENDPOINT_URL: endpoint = '' } = environment;
  const { AWS_ACCESS_KEY_ID: accessKeyId = '', AWS_SECRET_ACCESS_KEY: secretAccessKey = '' } = environment;
  return { region, endpoint, credentials: { accessKeyId, secretAccessKey }, forcePathStyle: true };
}

/** A rehearsal turns chunks on. This publishes its cluster again with the construct's default, and returns the bucket. */
async function addWholeFileCluster(user: User): Promise<string> {
  const ssm = new SSMClient(clientConfig(user));
  const { Parameters = [] } = await ssm.send(new GetParametersByPathCommand({ Path: '/synkti/rehearsal' }));
  for (const { Name = '', Value = '' } of Parameters) {
    const plain = Value.replace(',"chunkedCheckpoints":true', '').replace('"cluster":"rehearsal"', '"cluster":"whole"');
    await ssm.send(new PutParameterCommand({ Name: Name.replace('rehearsal', 'whole'), Type: 'String', Value: plain }));
  }
  return JSON.parse(Parameters.find(({ Name }) => Name?.endsWith('/spec'))?.Value ?? '').bucket;
}

async function readBucket(user: User, Bucket: string, Prefix = ''): Promise<StoredObject[]> {
  const s3 = new S3Client(clientConfig(user));
  const { Contents = [], IsTruncated } = await s3.send(new ListObjectsV2Command({ Bucket, Prefix }));
  if (IsTruncated) throw new Error('The bucket has too many objects.');
  const objects: StoredObject[] = [];
  for (const { Key: key = '', LastModified } of Contents) {
    const { Body, ContentType: contentType, Metadata = {} } = await s3.send(new GetObjectCommand({ Bucket, Key: key }));
    const bytes = Buffer.from((await Body?.transformToByteArray()) ?? []);
    objects.push({ key, modifiedMs: Number(LastModified), contentType, metadata: Metadata, ...encoded(bytes) });
  }
  return objects;
}

/** Waits until the lease of each task has a checkpoint of this execution. */
async function untilSaved(user: User, bucket: string, ids: readonly string[], fencingToken: number): Promise<void> {
  for (let tries = 0; tries < 240; tries++) {
    const leases = await readBucket(user, bucket, 'tasks/lease/half').catch(() => []);
    const saved = leases
      .map(({ body }) => JSON.parse(body))
      .filter((one) => one.checkpoint?.fencingToken === fencingToken);
    if (ids.every((id) => saved.some((one) => one.id === id))) return;
    await sleep(500);
  }
  throw new Error(`Not all tasks have saved:\n${user.shell('synkti tasks')}`);
}

async function fillBucket(user: User, bucket: string): Promise<Recording['executor']> {
  const cwd = join(user.folder, 'project');
  const synkti = (words: string, codes = [0]): string => user.shell(`synkti ${words}`, { cwd, codes });
  const submit = (words: string): string => synkti(`submit ${SMALL} ${words}`);
  for (const [name, cluster] of Object.entries(FORMATS)) {
    const rest = `--cluster ${cluster} --workdir . --checkpoint ck ${OUTPUT} -- sh steps.sh`;
    submit(`--id half-${name} ${name === 'whole' ? LARGE : ''} ${HALF} ${rest}`);
    submit(`--id failed-${name} ${FAILS} ${rest}`);
  }
  // The log is too long for the record of the task. Before 0.7.0, its last line is the result.
  const done = `yes 'a line of the log' | head -n 9000; cat prepared; mkdir -p out/deep; echo weights > out/deep/model
    cp steps.sh out/tool; chmod +x out/tool; echo {\\"loss\\": 0.25} | tee \${SYNKTI_RESULT_FILE:-result}`;
  user.write('project/done.sh', done);
  submit(`--id done --workdir . --setup 'echo set up | tee prepared' ${OUTPUT} -- sh done.sh`);
  // Releases have stored the usage of a task without options apart from its record.
  submit('--id plain -- sleep 10');
  if (since('0.2.0')) {
    const member = 'mkdir -p out; echo member $SYNKTI_ARRAY_INDEX $N | tee out/text; test $SYNKTI_ARRAY_INDEX != 1';
    submit(`--id sweep ${since('0.5.0') ? '--each N=2,3,5' : '--array 0-2'} ${OUTPUT} -- sh -c '${member}'`);
  }
  const runs = since('0.7.0') ? { 'half-run': HALF, 'failed-run': FAILS, 'done-run': SAVES } : {};
  const commands = Object.entries(runs).map(([id, flags]) =>
    user.start(`synkti run --id ${id} ${SMALL} --cpus 1 --checkpoint . ${flags} train.py`, cwd),
  );
  await untilSaved(user, bucket, halfDone, 1);
  // The user closes the laptop.
  commands[0]?.child.kill('SIGKILL');
  await Promise.all(commands.map(({ ended }) => ended));
  synkti(`tasks follow ${failed.join(' ')} done plain --interval 1s`, [1]);
  if (since('0.6.0')) {
    synkti(
      `submit --id mended --continue sweep --each N=2,3,5 ${OUTPUT} --wait -- sh -c 'mkdir -p out; echo mended $N | tee out/text'`,
    );
  }
  synkti('drain 0 --yes --force');
  await untilSaved(user, bucket, halfDone, 2);

  submit(`--id canceled ${OUTPUT} -- sh -c 'echo early | tee out/left; touch ${user.folder}/started; sleep 900'`);
  await user.repeat('ls', /^started$/m);
  synkti(`tasks cancel canceled ${since('0.7.0') && !since('0.11.0') ? '--keep-files' : ''}`);
  if (since('0.4.0')) {
    submit(
      `--id blocked --data task:half-whole ${OUTPUT} -- sh -c 'mkdir -p out; cat $SYNKTI_DATA_DIR/0/result | tee out/result'`,
    );
  }
  if (since('0.6.0')) {
    user.write('inputs/deep/table', 'rows\n');
    submit(`--id reader --after half-chunks --data ../inputs -- sh -c 'cat $SYNKTI_DATA_DIR/0/deep/table'`);
  }
  const executor = since('0.7.0') ? await makeCalls(user, cwd) : null;
  submit(`--id waiting ${LARGE} -- echo waited`);
  return executor;
}

async function makeCalls(user: User, cwd: string): Promise<Recording['executor']> {
  const program = user.start(`env PYTHONPATH=${user.folder}/release/python python3 -B calls.py`, cwd);
  const [outcomes = ''] = /^\[".*\]$/m.exec(await program.shows(/^\[".*\]$/m)) ?? [];
  await user.repeat('synkti tasks --state running', /^study/m);
  await sleep(3_000);
  program.child.kill('SIGKILL');
  return { python: /3\.\d+/.exec(user.shell('python3 -V'))?.[0] ?? '', outcomes: JSON.parse(outcomes) };
}

function witness(user: User): Pick<Recording, 'answers' | 'downloads'> {
  const ask = (words: string) => valuesIn(user.shell(`synkti ${words} --json 2> /dev/null`));
  const list = ask('tasks list --all');
  const [{ tasks }] = list as [{ tasks: { id: string; state: string }[] }];
  const ended = tasks.filter(({ state }) => !['waiting', 'running'].includes(state)).map(({ id }) => id);
  const questions = [...tasks.map(({ id }) => `tasks show ${id}`), ...ended.map((id) => `tasks logs ${id}`)];
  if (since('0.7.0')) questions.push('tasks logs done --setup');
  const gets = [
    ...(since('0.3.0') ? ['done', 'sweep', ...[...halfDone, ...failed].map((id) => `${id} --checkpoint`)] : []),
    ...(since('0.6.0') ? ['mended', 'failed-whole --failed'] : []),
    ...(since('0.7.0') ? ['done-run', 'canceled --kept'] : []),
  ];
  const downloads = gets.map((words, at) => {
    // One task of the sweep has no output.
    const output = user.shell(`synkti tasks get ${words} got-${at}`, { codes: words === 'sweep' ? [0, 1] : [0] });
    const tree = treeOf(join(user.folder, `got-${at}`));
    check(Object.keys(tree).length > 0, `tasks get ${words} downloads files`, output);
    return [words, tree];
  });
  const answers = Object.fromEntries([['tasks list --all', list], ...questions.map((words) => [words, ask(words)])]);
  return { answers, downloads: Object.fromEntries(downloads) };
}

function checkNeutral(recording: Recording): void {
  const archives = recording.objects.filter(({ key }) => key.endsWith('.zip'));
  const files = [
    ...recording.objects.map(bytesOf),
    ...archives.flatMap((one) => unzip(bytesOf(one)).map(({ bytes }) => bytes)),
  ];
  const inflated = files.flatMap((bytes) => {
    try {
      return [inflateSync(bytes)];
    } catch {
      return [];
    }
  });
  const text = [JSON.stringify(recording), ...files, ...inflated].join('\n');
  for (const own of [ROOT, `${homedir()}/`, dirname(process.execPath), `@${hostname()}`]) {
    const at = text.indexOf(own);
    check(at < 0, `the recording does not contain ${own}`, text.slice(at - 200, at + 200));
  }
}

await journey(async (user) => {
  prepare(user);
  user.write('first.jsonl', '{"id": "first", "command": ["true"]}');
  // The long notice makes leases long enough for a busy machine.
  const flags = '--nodes 1 --tasks-per-node 20 --notice 60s --task-file first.jsonl';
  const rehearsal = user.start(`synkti rehearse ${flags} --keep --ui`);
  try {
    const shown = await rehearsal.shows(/polls? for tasks/);
    const endpoint = new URL(/AWS endpoint: (\S+)/.exec(shown)?.[1] ?? '');
    // The first releases do not print the keys of their emulator.
    const keys = JSON.parse(readFileSync(join(user.folder, `.synkti/endpoints/${endpoint.port}.json`), 'utf8'));
    Object.assign(user.environment, {
      AWS_ENDPOINT_URL: endpoint.origin,
      AWS_ACCESS_KEY_ID: keys.accessKeyId,
      AWS_SECRET_ACCESS_KEY: keys.secretAccessKey,
    });
    const bucket = await addWholeFileCluster(user);
    const executor = await fillBucket(user, bucket);
    // The node archives the tasks that have ended.
    await sleep(20_000);
    const said = witness(user);
    const objects = (await readBucket(user, bucket)).filter(({ key }) => !key.startsWith('final-logs/'));
    const folder = join(user.folder, 'project');
    const project = Object.fromEntries(
      readdirSync(folder, { withFileTypes: true })
        .filter((one) => one.isFile())
        .map(({ name }) => [name, readFileSync(join(folder, name), 'utf8')]),
    );
    user.shell(`mkdir plain && cd plain && KINDS=${KINDS} sh ../project/steps.sh`);
    const plainResult = readFileSync(join(user.folder, 'plain/out/result'), 'utf8');
    const recording = { bucket, objects, project, plainResult, halfDone, failed, ...said, executor };
    checkNeutral(recording);
    writeRecording(version, recording);
  } finally {
    rehearsal.child.kill('SIGINT');
    await rehearsal.ended;
  }
});
