/** Runs the command line of the previous release against the data that this version stores. upgrade.ts has a rehearsal for it. */
import { check, type User } from './journeys/shell.ts';

const CLUSTER = '--cluster rehearsal';
/** Commands whose output programs read. */
const JSON_COMMANDS = ['status', 'incidents', 'savings', 'doctor', 'tasks', 'forecast --days 1 --runs 2'];

/** Submits tasks that end, and one that stays blocked. It also checks what the current command line says about them. */
export async function storeNewData(user: User): Promise<void> {
  user.write('job/site/index.html', 'from the laptop');
  const submit = (words: string, codes = [0]): string => user.shell(`synkti submit ${CLUSTER} ${words}`, { codes });
  submit('--id plain -- sleep 2');
  submit('--id sweep --array 0-1 -- sleep 2');
  const saves = 'echo 7 > ck/step; ln -s step ck/latest; touch $SYNKTI_CHECKPOINT_MARKER';
  const fails = `${saves}; until [ -e ${user.folder}/fail ]; do sleep 1; done; false`;
  submit(`--id broken --retries 0 --checkpoint ck --checkpoint-interval none -- sh -c '${fails}'`);
  submit('--id held --after broken -- true');
  const outputs = {
    'submit --wait': submit("--id site --workdir job --output site --wait -- sh -c 'echo 1 > site/data.json'"),
    'tasks show': user.shell(`synkti tasks show site ${CLUSTER}`),
    'tasks get': user.shell(`synkti tasks get site ${CLUSTER} && test -f site/index.html -a -f site/data.json`),
    'the log of a successor': submit('--id reader --data task:site --wait -- true'),
  };
  for (const [what, output] of Object.entries(outputs)) {
    check(/did not write 1 file[\s\S]*"index\.html"/.test(output), `${what} names the file of the workdir`, output);
  }
  await user.repeat(`synkti tasks get broken first --checkpoint ${CLUSTER} && touch fail && echo ok`, /^ok$/m);
  for (const id of ['plain', 'sweep'])
    await user.repeat(`synkti tasks show ${id} ${CLUSTER}`, /(2 |State +)done[\s\S]*^Used/m);
  // The previous release is to read the records, and not the leases that precede them.
  const ids = ['plain', 'sweep-1', 'site', 'broken'];
  await user.repeat(
    `aws s3 sync --quiet s3://${bucketOf(user)}/tasks/ended ended; cat ended/*`,
    new RegExp(`^${ids.map((id) => `(?=[^]*"id":"${id}")`).join('')}`),
  );
}

const bucketOf = (user: User): string =>
  JSON.parse(user.shell('aws ssm get-parameter --name /synkti/rehearsal/spec --query Parameter.Value --output text'))
    .bucket;

/** @param program the command line of the previous release */
export async function checkCommandLine(user: User, program: string): Promise<void> {
  const old = (words: string, codes = [0]): string => user.shell(`${program} ${words}`, { codes });
  for (const id of ['plain', 'sweep-1', 'site']) {
    const { state } = JSON.parse(old(`tasks show ${id} ${CLUSTER} --json 2> /dev/null`));
    check(state === 'done', `the previous release reads the record of ${id}`, state);
  }
  const shown = old(`tasks show plain ${CLUSTER}`);
  check(/^Used/m.test(shown), 'it shows what the task has used', shown);
  old(`tasks get site old-site ${CLUSTER} && diff -r -x '.synkti*' site old-site`);
  old(`tasks get broken saved --checkpoint ${CLUSTER} && grep -x 7 saved/step && grep -x 7 saved/latest`);
  old(`submit ${CLUSTER} --id old --wait -- true`);

  old(`submit ${CLUSTER} --id held -- echo other`, [2]);
  const held = user.shell(`synkti tasks show held ${CLUSTER}`);
  check(/^State +waiting/m.test(held), 'it cannot take the ID of a blocked task', held);
}

/** Scripts of users read these outputs, so each key of the previous release must exist. */
export function compareJson(user: User, old: string): void {
  for (const command of JSON_COMMANDS) {
    const keysOf = (program: string): ReadonlySet<string> => {
      const output = user.shell(`${program} ${command} ${CLUSTER} --json 2> /dev/null`, { codes: [0, 1] });
      return new Set(keyPaths(JSON.parse(output), ''));
    };
    const [released, current] = [keysOf(old), keysOf('synkti')];
    // A list without entries shows no keys.
    const isShown = (key: string): boolean =>
      !key.includes('[]') || current.has(key.slice(0, key.lastIndexOf('[]') + 2));
    const missing = [...released].filter((key) => !current.has(key) && isShown(key));
    check(missing.length === 0, `synkti ${command} --json has all keys of the release`, missing.join(' '));
  }
}

/** Returns paths such as `tasks[].id`. */
function keyPaths(value: unknown, path: string): string[] {
  if (Array.isArray(value)) return value.flatMap((one) => [`${path}[]`, ...keyPaths(one, `${path}[]`)]);
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([key, one]) => [`${path}.${key}`, ...keyPaths(one, `${path}.${key}`)]);
}
