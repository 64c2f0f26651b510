/** Runs the command line of a release against the data that this version stores. upgrade.ts has a rehearsal for it. */
import type { Version } from '../released/releases.js';
import { check, type User } from './journeys/shell.js';

const CLUSTER = '--cluster rehearsal';

/** Submits tasks that end, and one that stays blocked. It also checks what the current command line says about them. */
export async function storeNewData(user: User): Promise<void> {
  user.write('job/site/index.html', 'from the laptop');
  const submit = (words: string, codes = [0]): string => user.shell(`synkti submit ${CLUSTER} ${words}`, { codes });
  submit('--id plain -- sleep 2');
  submit('--id sweep --array 0-1 -- sleep 2');
  submit('--id broken --retries 0 -- false');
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
  for (const id of ['plain', 'sweep'])
    await user.repeat(`synkti tasks show ${id} ${CLUSTER}`, /(2 |State +)done[\s\S]*^Used/m);
  // The other releases are to read the records, and not the leases that precede them.
  const ids = ['plain', 'sweep-1', 'site'];
  await user.repeat(
    `aws s3 sync --quiet s3://${bucketOf(user)}/tasks/ended ended; cat ended/*`,
    new RegExp(`^${ids.map((id) => `(?=[^]*"id":"${id}")`).join('')}`),
  );
}

const bucketOf = (user: User): string =>
  JSON.parse(user.shell('aws ssm get-parameter --name /synkti/rehearsal/spec --query Parameter.Value --output text'))
    .bucket;

/** @param program the command line of the release */
export async function checkCommandLine(user: User, version: Version, program: string): Promise<void> {
  const old = (words: string, codes = [0]): string => user.shell(`node ${program} ${words}`, { codes });
  // Release 0.1.0 does not read a task with an output.
  for (const id of ['plain', 'sweep-1', ...(version === '0.1.0' ? [] : ['site'])]) {
    const { state } = JSON.parse(old(`tasks show ${id} ${CLUSTER} --json 2> /dev/null`));
    check(state === 'done', `${version} reads the record of ${id}`, state);
  }
  const id = `old-${version.replaceAll('.', '-')}`;
  old(`submit ${CLUSTER} --id ${id} -- true`);
  await user.repeat(`synkti tasks show ${id} ${CLUSTER}`, /^State +done/m);

  // Releases before 0.4.0 do not see the blocked task, so a node has to refuse the second one.
  const seesGates = version.localeCompare('0.4.0', 'en', { numeric: true }) >= 0;
  old(`submit ${CLUSTER} --id held -- echo other`, [seesGates ? 2 : 0]);
  await user.repeat(`aws s3 ls s3://${bucketOf(user)}/tasks/open/ | grep -c held`, /^0$/m);
  const shown = user.shell(`synkti tasks show held ${CLUSTER}`);
  const isExplained = seesGates || shown.includes('Another task was submitted with the same ID');
  check(/^State +waiting/m.test(shown) && isExplained, `${version} cannot take the ID of a blocked task`, shown);
}
