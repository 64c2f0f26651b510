/** Runs docs/s3-to-s3.md and the S3 example of docs/python.md with the real boto3. Start it like run.ts. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { GetObjectCommand, ListObjectsV2Command, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { check, ROOT } from '../journeys/shell.ts';
import { block, withExample } from './example.ts';

const PAGE = 's3-to-s3';
const DAYS = [1, 2, 3, 4, 5, 6];
const PROCESS = '            process(source, target)\n';
const WAIT = `${PROCESS}            if "day-3" in key and os.environ["SYNKTI_FENCING_TOKEN"] == "1":
                __import__("time").sleep(1200)
`;

await withExample(PAGE, 0.25, async ({ user, cloud, run }) => {
  const s3 = new S3Client({ endpoint: cloud.endpoint, region: 'us-east-1', credentials: cloud.userKeys });
  const put = (Key: string, Body: string) => s3.send(new PutObjectCommand({ Bucket: 'my-data', Key, Body }));
  const get = async (Key: string): Promise<Buffer> => {
    const { Body } = await s3.send(new GetObjectCommand({ Bucket: 'my-results', Key }));
    return Buffer.from((await Body?.transformToByteArray()) ?? []);
  };
  const checkOutputs = async (values: readonly number[]): Promise<void> => {
    const { Contents = [] } = await s3.send(new ListObjectsV2Command({ Bucket: 'my-results' }));
    const found = await Promise.all(Contents.map(async ({ Key = '' }) => `${Key} ${await get(Key)}`));
    const expected = values.map((value, at) => `orders/day-${at + 1}.jsonl {"n": "${value}"}\n`);
    check(found.join() === expected.join(), 'the bucket has exactly one correct output for each input', found.join());
  };
  for (const day of DAYS) await put(`orders/day-${day}.csv`, `n\n${day}\n`);
  for (const other of ['orders/notes.txt', 'orders-old/day-1.csv']) await put(other, 'n\n0\n');

  user.edit('project/convert.py', [[PROCESS, WAIT]]);
  const output = await run(block(PAGE, 'synkti run convert.py'), { interruptAt: /Converting orders\/day-3/ });
  check(output.includes('{"converted": 4, "skipped": 2}'), 'the second node skips the finished files');
  await checkOutputs(DAYS);
  user.edit('project/convert.py', [[WAIT, PROCESS]]);

  await put('orders/day-1.csv', 'n\n10\n');
  await put('orders/day-7.csv', 'n\n7\n');
  await run(block(PAGE, '--shards'));
  await checkOutputs([10, ...DAYS.slice(1), 7]);
  const listed = await run(block(PAGE, 'tasks list'));
  const rows = [...listed.matchAll(/^orders-\d .* (\d+) +(\d+)$/gm)];
  const totals = [1, 2].map((column) => rows.reduce((sum, row) => sum + Number(row[column]), 0));
  check(totals.join() === '2,5', 'the array converts only the new and the changed file, once each');
  check(rows.filter((row) => row[2] !== '0').length > 1, 'the tasks share the files');
  const denied = await run('synkti run convert.py s3://my-data/orders s3://my-data/out', { code: 1 });
  check(denied.includes('AccessDenied'), 'a bucket without write access fails the task');

  const upload = readFileSync(join(ROOT, 'examples/s3-to-s3/upload.py'), 'utf8');
  check(upload.trim() === block(PAGE, 'upload_file'), 'the page quotes upload.py');
  await run('rm requirements.txt convert.py');
  user.write('project/train.py', 'import os\nos.makedirs("model/best")\nopen("model/best/a b.txt", "w").write("fit")');
  await run(block(PAGE, '--with boto3'));
  check(String(await get('run-1/best/a b.txt')) === 'fit', "an unchanged program's results are in the bucket");

  await run('python3 -m venv ../venv');
  await run('../venv/bin/pip install --quiet --no-compile boto3 cloudpickle tqdm');
  user.write('project/calls.py', block('python', 'boto3.client'));
  const python = `env PYTHONPATH=${ROOT}/python ../venv/bin/python`;
  await run(`${python} calls.py`);
  check(String(gunzipSync(await get('orders/day-2.csv.gz'))) === 'n\n2\n', 'calls of an Executor use both buckets');
  const early = 'import synkti; synkti.submit(["sleep", "1200"], id="slow", output="out").download("out")';
  const advice = await run(`${python} -c '${early}'`, { code: 1 });
  const command = `synkti tasks follow slow --cluster lab --region us-east-1 --endpoint ${cloud.endpoint}`;
  check(advice.includes(command), "a command in Python's error selects the cluster of the program's variables");
});
