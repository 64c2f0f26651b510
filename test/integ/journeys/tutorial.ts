/**
 * A reader installs the light wheel, types each command of docs/tutorial.md, and sees the output that the page shows. A rehearsal
 * plays the AWS account. The argument can name a wheel that is already built. The journey needs a package registry and Python 3.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { inAccount, leaveRealAccount } from './account.js';
import { check, journey, ROOT, say, type User } from './shell.js';

const [LOCAL = '', IN_AWS = ''] = readFileSync(join(ROOT, 'docs/tutorial.md'), 'utf8').split('\n## Run it in AWS\n');

/** Times, sizes, prices, and the widths of columns differ between runs. The steps of the program do not. */
const comparable = (text: string): string => text.replace(/(?<!step )\b\d+([.,]\d+)*/g, '0').replace(/\s+/g, ' ');

/** Runs the commands of a part of the page. Their output must have the text that follows them, in its order. */
function follow(user: User, part: string): void {
  for (const [, commands = '', shown = ''] of part.matchAll(/```sh\n([^`]*)```\n(?:\n```text\n([^`]*)```)?/g)) {
    // Without a terminal, a flag answers the question.
    const typed = commands.replace(/^synkti (up|down)(?! --local).*/m, '$& --yes');
    const codes = [commands.includes('# fails') ? 1 : 0];
    const output = user.shell(`set -e; exec 2>&1\n${typed}`, { cwd: join(user.folder, 'project'), codes });
    say(output);
    let rest = comparable(output);
    for (const line of shown.split(/\n|\.\.\./).filter((text) => text.trim() !== '')) {
      const wanted = comparable(line).trim();
      check(rest.includes(wanted), line);
      rest = rest.slice(rest.indexOf(wanted) + wanted.length);
    }
  }
}

await journey(async (user) => {
  leaveRealAccount(user);
  const wheel = process.argv[2];
  if (wheel === undefined) user.packWheels();
  user.shell(`python3 -m venv venv && venv/bin/pip install --quiet ${wheel ?? 'wheels/synkti_light-*.whl'}`);
  user.environment.PATH = `${join(user.folder, 'venv/bin')}:${process.env.PATH}`;
  // The local cluster lives in the home folder, where the developer may have one too. Only npm's cache is shared.
  user.environment.npm_config_cache = user.shell('npm config get cache 2> /dev/null').trim();
  user.environment.HOME = user.folder;
  user.write('project/train.py', /```python\n([^`]*)```/.exec(LOCAL)?.[1] ?? '');
  try {
    follow(user, LOCAL);
  } finally {
    user.shell('synkti down --local --yes', { codes: null });
  }
  await inAccount(user, '', async () => {
    // Unlike the reader's account, a rehearsal has a second cluster.
    user.environment.SYNKTI_CLUSTER = 'default';
    follow(user, IN_AWS);
  });
  const model = (id: string): string => user.shell(`cat project/synkti-results/${id}/model.txt`);
  check(Math.abs(Number(model('first')) - 1.498) < 0.001, 'the model has had 20 steps');
  for (const id of ['typo-v2', 'cloud']) check(model(id) === model('first'), `${id} has the same model`);
});
