/** Types the commands of docs/tutorial.md, and compares their output with the page. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { check, ROOT, say, type User } from './shell.ts';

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

export function followLocalPart(user: User): void {
  user.write('project/train.py', /```python\n([^`]*)```/.exec(LOCAL)?.[1] ?? '');
  try {
    follow(user, LOCAL);
  } finally {
    user.shell('synkti down --local --yes', { codes: null });
  }
  check(Math.abs(Number(modelOf(user, 'first')) - 1.498) < 0.001, 'the model has had 20 steps');
  check(modelOf(user, 'typo-v2') === modelOf(user, 'first'), 'typo-v2 has the same model');
}

export function followAwsPart(user: User): void {
  follow(user, IN_AWS);
  check(modelOf(user, 'cloud') === modelOf(user, 'first'), 'cloud has the same model');
}

const modelOf = (user: User, id: string): string => user.shell(`cat project/synkti-results/${id}/model.txt`);
