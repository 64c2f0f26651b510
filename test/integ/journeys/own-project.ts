/**
 * A researcher has a uv project with a package, ignored data, and a token, and types the commands of docs/run.md
 * against the unchanged app of `synkti init`. It needs a package registry and Python 3.
 */
import { createHash, randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { S3Client } from '@aws-sdk/client-s3';
import { queueStore } from '@synkti/aws/tasks/store';
import { PIECES } from '@synkti/core/tasks/queue/data/local-data';
import { check, journey, ROOT, type User } from './shell.ts';

const TOKEN = 'token-7c1f-of-the-journey';
const PAGE = readFileSync(join(ROOT, 'docs/run.md'), 'utf8');

const PYPROJECT = `[project]
name = "my-project"
version = "0.1.0"
requires-python = ">=3.9"
dependencies = ["pyyaml"]

[project.scripts]
train = "my_project:main"

[build-system]
requires = ["hatchling"]
build-backend = "hatchling.build"
`;

/** The result has the change time of a dependency's file, which differs after each installation. */
const PACKAGE = `import hashlib, json, os, yaml

FACTOR = 1


def main():
    rows = yaml.safe_load(open("data/rows.yaml"))
    result = {
        "value": FACTOR * sum(rows),
        "bytes": os.path.getsize("data/images/all.bin"),
        "token": hashlib.sha256(os.environ["API_TOKEN"].encode()).hexdigest(),
        "installed": [os.path.realpath(yaml.__file__), str(os.stat(yaml.__file__).st_ctime_ns)],
    }
    json.dump(result, open("result.json", "w"))
`;
const SOURCE = 'my-project/src/my_project/__init__.py';
const IMAGE_BYTES = 9_000_000;

function createProject(user: User): void {
  user.write('my-project/pyproject.toml', PYPROJECT);
  user.write(SOURCE, PACKAGE);
  user.write('my-project/train.py', 'from my_project import main\n\nmain()\n');
  user.write('my-project/.gitignore', 'data/\n.venv/\n__pycache__/\n');
  user.write('my-project/data/rows.yaml', '[1, 2, 3]');
  user.write('my-project/data/images/all.bin', randomBytes(IMAGE_BYTES));
  // This uv is not on the PATH, where the rehearsal's tasks would find it.
  user.shell('python3 -m venv tools && tools/bin/pip install --quiet uv');
  user.shell('cd my-project && git init --quiet && ../tools/bin/uv sync --quiet && git add .');
}

/** Returns the commands of a section. The journey's folder stands for the home folder. */
function commandsOf(user: User, heading: string): string {
  const section = PAGE.split('\n## ').find((text) => text.startsWith(heading)) ?? '';
  const [, commands] = /```sh\n([\s\S]*?)```/.exec(section) ?? [];
  if (commands === undefined) throw new Error(`The page has no commands under "${heading}".`);
  return commands.replaceAll('~/', `${user.folder}/`);
}

async function followPage(user: User, shown: string): Promise<void> {
  const type = (commands: string): string =>
    user.shell(`set -e\n${commandsOf(user, 'Put the command on your PATH')}${commands}`);
  const resultOf = (id: string) =>
    JSON.parse(readFileSync(join(user.folder, 'my-project/synkti-results', id, 'result.json'), 'utf8'));
  const { AWS_ENDPOINT_URL: endpoint = '', AWS_REGION: region = '' } = user.environment;
  const { AWS_ACCESS_KEY_ID: accessKeyId = '', AWS_SECRET_ACCESS_KEY: secretAccessKey = '' } = user.environment;
  const credentials = { accessKeyId, secretAccessKey };
  const client = new S3Client({ endpoint, region, credentials, forcePathStyle: true });
  const store = queueStore(client, /aws s3 ls.*s3:\/\/([^/]+)\//.exec(shown)?.[1] ?? '');
  const pieces = async (): Promise<string[]> =>
    (await store.list(PIECES)).entries.map(({ key, modifiedMs }) => `${key} ${modifiedMs}`);

  const cold = type(`mkdir ../empty && cd ../empty && synkti run sleep 15`);
  // EC2 may list the node only after it has taken the task, so these lines can come in either order.
  const isShown = /Launched \w+\.\w+ .*\$[\d.]+ per hour/.test(cold) && cold.includes(' runs on i-');
  check(isShown, 'the launch is shown', cold);

  // A rehearsal shortens the idle time, so this task keeps the node between the runs.
  const forgetful = type('synkti submit --workdir . --memory 16M -- sleep 3600');
  check(/may read data\/[\s\S]*--data data[\s\S]*!data\//.test(forgetful), 'ignored data is named', forgetful);

  user.write('token.txt', `${TOKEN}\n`);
  const commands = commandsOf(user, 'Send data and a token');
  const output = type(`< ../token.txt ${commands}`);
  const first = resultOf('fit');
  const token = createHash('sha256').update(TOKEN).digest('hex');
  const isRight = first.value === 6 && first.bytes === IMAGE_BYTES && first.token === token;
  check(isRight, 'the first submission has its package, dependencies, data, and token', JSON.stringify(first));
  check(output.includes('Uploaded ./data') && !/Note:|Warning:/.test(output), 'it needs no note', output);
  const stored = await pieces();
  check(stored.length === 3, 'the data is in the bucket', stored.join('\n'));

  for (const [factor, id, program] of [
    [2, 'fit-v2', 'train.py'],
    [3, 'fit-v3', 'train'],
  ] as const) {
    user.edit(SOURCE, [[`FACTOR = ${factor - 1}`, `FACTOR = ${factor}`]]);
    const again = type(commands.replace(/.*\n/, '').replace('fit', id).replace('train.py', program));
    const result = resultOf(id);
    check(result.value === 6 * factor, `${id} shows the edit`, JSON.stringify(result));
    check(
      `${result.installed}` === `${first.installed}`,
      `${id} installs no dependency`,
      JSON.stringify([first, result]),
    );
    const isReused = again.includes('Already uploaded ./data') && `${await pieces()}` === `${stored}`;
    check(isReused, `${id} uploads no data`, again);
  }

  user.write('my-project/data/rows.yaml', '[10]');
  type(`rm -r synkti-results/fit\nsynkti tasks retry fit --from-start\nsynkti tasks follow fit`);
  type('synkti tasks get fit synkti-results/fit');
  check(resultOf('fit').value === 6, 'a retry has the code and the data of its submission');
  for (const { key } of (await store.list('')).entries) {
    if ((await store.get(key))?.body.includes(TOKEN)) throw new Error(`${key} contains the token.`);
  }
  client.destroy();
}

const RESUMING = `import synkti, time
if synkti.checkpoint.load(None) is None:
    open("early.txt", "w").write("after")
    synkti.checkpoint.save(1)
    print("before")
    time.sleep(3600)
print(open("early.txt").read())
`;

async function interrupt(user: User): Promise<void> {
  const synkti = join(user.folder, 'training/node_modules/.bin/synkti');
  user.write('resuming/a.py', RESUMING);
  const run = user.start(`${synkti} run a.py`, join(user.folder, 'resuming'));
  const [, node] = [...(await run.shows(/^before$/m)).matchAll(/runs on (i-\w+)/g)].at(-1) ?? [];
  user.shell(`${synkti} drain ${node} --force --yes`, { codes: null });
  const { code, output } = await run.ended;
  const isTold = [/^after$/m, /The log restarts here/].every((text) => text.test(output));
  check(code === 0 && isTold && output.match(/^before$/gm)?.length === 1, 'a drained program resumes', output);
}

await journey(async (user) => {
  for (const name of Object.keys(user.environment)) if (name.startsWith('AWS_')) delete user.environment[name];
  Object.assign(user.environment, {
    AWS_CONFIG_FILE: '/dev/null',
    AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
    AWS_EC2_METADATA_DISABLED: 'true',
    npm_config_prefer_offline: 'true',
    npm_config_audit: 'false',
  });
  const cwd = join(user.folder, 'training');
  user.shell(`mkdir training && cd training && npm install --prefix . ${user.pack()}`);
  user.shell('npx synkti init tasks && npm install', { cwd });
  createProject(user);
  // Without npx, which does not forward Ctrl-C.
  await user.during(
    'node_modules/.bin/synkti rehearse --app',
    (shown) => followPage(user, shown).then(() => interrupt(user)),
    cwd,
  );
});
