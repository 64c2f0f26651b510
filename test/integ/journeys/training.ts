/**
 * A new user trains a model on spot nodes, from a folder with a script. The commands are those of the documentation. They
 * run with the packed package in an empty folder, against a rehearsal. Run it with
 * `node test/integ/journeys/training.ts` after `npm run build`. It needs Python 3 and no network.
 */
import { CreateSecretCommand, SecretsManagerClient } from '@aws-sdk/client-secrets-manager';
import { GetParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { zip } from '@synkti/aws/zip';
import { FOLDER, researchersDay } from './researchers-day.ts';
import { check, journey, type User } from './shell.ts';

const STEPS = 40;

const TRAIN = `import json, os, sys, time
import pace

folder = os.environ["SYNKTI_CHECKPOINT_DIR"]
state = os.path.join(folder, "state.json")
step = json.load(open(state))["step"] if os.path.exists(state) else 0
print("start at step", step, "with", open("config.txt").read().strip(), "and", len(os.environ["TOKEN"]), "characters", flush=True)
while step < ${STEPS}:
    time.sleep(pace.SECONDS)
    step += 1
    with open(state + ".new", "w") as f:
        json.dump({"step": step}, f)
    os.replace(state + ".new", state)
    marker = os.environ["SYNKTI_CHECKPOINT_MARKER"]
    with open(marker + ".new", "w") as f:
        json.dump({"progress": step / ${STEPS}}, f)
    os.replace(marker + ".new", marker)
    print("step", step, flush=True)
    # The first execution waits for the drain, which would come too late on a slow machine.
    if step == 10 and os.environ["SYNKTI_FENCING_TOKEN"] == "1":
        time.sleep(3600)
print("trained", flush=True)
`;

/** A package that pip installs without a network. */
function wheel(): Buffer {
  const info = 'pace-1.0.dist-info';
  const files = {
    'pace.py': 'SECONDS = 0.5\n',
    [`${info}/METADATA`]: 'Metadata-Version: 2.1\nName: pace\nVersion: 1.0\n',
    [`${info}/WHEEL`]: 'Wheel-Version: 1.0\nGenerator: synkti\nRoot-Is-Purelib: true\nTag: py3-none-any\n',
    [`${info}/RECORD`]: `pace.py,,\n${info}/METADATA,,\n${info}/WHEEL,,\n${info}/RECORD,,\n`,
  };
  return zip(Object.entries(files).map(([path, text]) => ({ path, bytes: Buffer.from(text) })));
}

await journey(async (user) => {
  user.install();
  user.write('train.py', TRAIN);
  user.write('config.txt', 'the first configuration\n');
  user.write('requirements.txt', './wheels/pace-1.0-py3-none-any.whl\n');
  user.write('.gitignore', `node_modules\n*.tgz\n${FOLDER}/\n`);
  user.write('wheels/pace-1.0-py3-none-any.whl', wheel());
  await user.during('synkti rehearse --nodes 3 --tasks 1 --task-length 1s', () => train(user));
});

function configOf({ environment }: User) {
  return {
    region: environment.AWS_REGION ?? environment.AWS_DEFAULT_REGION ?? 'us-east-1',
    endpoint: environment.AWS_ENDPOINT_URL ?? '',
    credentials: {
      accessKeyId: environment.AWS_ACCESS_KEY_ID ?? '',
      secretAccessKey: environment.AWS_SECRET_ACCESS_KEY ?? '',
    },
  };
}

async function createSecret(user: User): Promise<string> {
  const client = new SecretsManagerClient(configOf(user));
  const { ARN = '' } = await client.send(new CreateSecretCommand({ Name: 'hub-token', SecretString: 'hunter2' }));
  client.destroy();
  return ARN;
}

async function gossipKeyOf(user: User): Promise<string> {
  const client = new SSMClient(configOf(user));
  const { Parameter } = await client.send(new GetParameterCommand({ Name: '/synkti/rehearsal/spec' }));
  client.destroy();
  return JSON.parse(Parameter?.Value ?? '').gossip.secretId;
}

async function train(user: User): Promise<void> {
  const arn = await createSecret(user);
  const submit = `synkti submit --cluster rehearsal --workdir . --setup 'pip install -r requirements.txt' --secret TOKEN=${arn} --checkpoint ckpt --expected 2h`;
  const first = user.shell(`${submit} --id train -- python train.py`);
  check(/^Uploaded this folder: 7 files/m.test(first), 'submit uploads the folder without ignored files', first);

  const log = user.start('synkti tasks logs -f train --cluster rehearsal');
  await log.shows(/^step 5$/m);
  check(true, 'tasks logs -f prints the output of the running task');
  const state = user.shell('synkti tasks show train --cluster rehearsal --json');
  const node = /"instanceId": "(i-[0-9a-f]+)"/.exec(state)?.[1];
  user.shell(`synkti drain ${node} --cluster rehearsal --yes`);
  // The rest of the training only sleeps, so another journey uses the cluster meanwhile.
  researchersDay(user);
  const { code, output: printed } = await log.ended;
  const starts = [...printed.matchAll(/^start at step (\d+) with the first configuration and 7 characters$/gm)];
  check(starts.length === 2 && Number(starts[1]?.[1]) >= 5, 'the task continues on another node', printed);
  check(code === 0 && /^trained$/m.test(printed), 'the task is done, and the log ends', printed);

  const again = user.shell(`${submit} --id again -- python train.py`);
  check(/^Already uploaded this folder: 7 files/m.test(again), 'the same folder is not uploaded again', again);
  user.shell('synkti tasks cancel again --cluster rehearsal');

  const key = await gossipKeyOf(user);
  user.shell(`synkti submit --cluster rehearsal --id thief --retries 0 --secret KEY=${key} -- env`);
  const refused = user.shell('synkti tasks logs -f thief --cluster rehearsal', { codes: [1] });
  check(/the secret belongs to the cluster/.test(refused), 'a task cannot read the gossip key', refused);
}
