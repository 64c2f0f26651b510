/**
 * Rehearses services that come from ECS in real containers, each with an interruption: examples/cdk/company, and an app
 * with the fields of a container definition. Run it with `node test/integ/company.ts` after `npm run build` and
 * `npm run jsii`. It needs Docker, BusyBox, nginx, and a `python3` with pip and boto3, but no registry. The argument
 * `example` or `fields` selects one of the two.
 */
import { join } from 'node:path';
import { buildImage } from '@synkti/agent/test/drivers/engine';
import { nginxImage, pythonImage } from '@synkti/testing/base-images';
import { check, journey, ROOT, say, type User } from './journeys/shell.ts';

const REGISTRY = 'synkti-test';
// A stop gets at most a quarter of the notice. With 40 s, both apps have their whole stopTimeout of 10 s, as on AWS.
const REHEARSE = `${process.execPath} ${ROOT}/dist/synkti.mjs rehearse --docker --rate 5 --wait 3m --notice 40s --interrupt 1@3s`;

/** A client outside the cluster: each receipt that it gets must be in the bucket, with the signature of the secret key. */
const CLIENT = `
import boto3, hmac, json, os, time, urllib.request
s3, ssm = boto3.client("s3"), boto3.client("ssm")
key = ssm.get_parameter(Name="/orders/signing-key", WithDecryption=True)["Parameter"]["Value"].encode()
[bucket] = [b["Name"] for b in s3.list_buckets()["Buckets"] if "receipts" in b["Name"]]
for _ in range(40):
    receipt = json.load(urllib.request.urlopen(os.environ["SYNKTI_URL"].rstrip("/") + "/receipts"))
    assert json.load(s3.get_object(Bucket=bucket, Key=receipt["order"] + ".json")["Body"]) == receipt
    assert receipt["signature"] == hmac.new(key, receipt["order"].encode(), "sha256").hexdigest()
    time.sleep(0.5)
print("40 receipts are stored and signed")
`;

function rehearseExample(user: User): void {
  pythonImage(`${REGISTRY}/python:3.13-slim`);
  nginxImage(`${REGISTRY}/nginx:1.29`);
  user.environment.BASE_REGISTRY = REGISTRY;
  user.write('client.py', CLIENT);
  const flags = `--app 'npx tsx app.ts' --path /receipts --run 'python3 ${join(user.folder, 'client.py')}'`;
  const report = user.shell(`${REHEARSE} ${flags}`, { cwd: join(ROOT, 'examples/cdk/company') });
  say(report);
  check(report.includes('job: 40 receipts are stored and signed'), 'the service uses its role and its secret', report);
}

function rehearseFields(user: User): void {
  const app = `node test/lib/ecs-fields-app.ts ${buildImage(`${REGISTRY}/fields:1`)} ${user.folder}`;
  const report = user.shell(`${REHEARSE} --app '${app}' --path /index.html`, { cwd: ROOT });
  say(report);
  check(/All \d+ checks passed/.test(report), 'each field of a container definition has its effect', report);
}

await journey(async (user) => {
  const [only] = process.argv.slice(2);
  if (only !== 'fields') rehearseExample(user);
  if (only !== 'example') rehearseFields(user);
});
