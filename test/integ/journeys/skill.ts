/** An assistant has only the installed skill, and runs each of its commands with its sample program. The emulator is its AWS. */
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { check, journey } from './shell.ts';

await journey(async (user) => {
  user.install();
  // The local cluster lives in the home folder, where the developer may have one too.
  user.environment.HOME = user.folder;
  const examples = /^Sample projects: (.*)/m.exec(user.shell('synkti help'))?.[1] ?? '';
  const skill = readFileSync(resolve(user.folder, examples, 'skills/synkti/SKILL.md'), 'utf8');
  check(/^---\nname: synkti\ndescription: .{1,1024}\n/.test(skill), 'the skill has the front matter of its format');
  const blocks = (language: string) =>
    [...skill.matchAll(new RegExp(`^\`\`\`${language}\\n([\\s\\S]*?)^\`\`\``, 'gm'))].map(([, code = '']) => code);
  const [program = ''] = blocks('python');
  const commands = blocks('sh').flatMap((block) => block.trim().split('\n'));
  const cwd = join(user.folder, 'job');
  const next = (text: string, code = 0): string => {
    const command = commands.shift() ?? '';
    check(command.includes(text), `the next command has ${text}`, command);
    return user.shell(`${command} 2> ../stderr`, { cwd, codes: [code] });
  };
  const resultOf = (id: string): string => readFileSync(join(cwd, 'synkti-results', id, 'result.txt'), 'utf8');

  const plain = user.shell(
    'python3 -c "import random; r = random.Random(0); t = 0.0\nfor _ in range(20): t += r.random()\nprint(t)"',
  );
  user.write('job/train.py', program);
  try {
    const [{ state, exitCode }] = JSON.parse(next('--local')).tasks;
    check(state === 'done' && exitCode === 0 && resultOf('trial') === plain, 'the local run has the plain result');
    next('tasks logs');
  } finally {
    user.shell('synkti down --local --yes');
  }
  check(JSON.parse(next('--rehearse')).format === 1, 'the rehearsal passes, and prints JSON');

  await user.during('synkti rehearse --tasks 1 --nodes 1', () => {
    user.environment.SYNKTI_CLUSTER = 'rehearsal';
    user.write('job/train.py', program.replace('time.sleep(1)', 'if step == 10: raise SystemExit(3)'));
    check(JSON.parse(next('--dry-run')).program === 'python train.py', 'the dry run prints its plan');
    next('--detach');
    check('costUsd' in JSON.parse(next('tasks show')), 'tasks show has the cost');
    next('--attach', 3);
    user.write('job/train.py', program.replace('time.sleep(1)', 'assert step >= 10'));
    next('--continue');
    check(resultOf('fit-v2') === plain, 'the continued task repeats no step, and has the plain result');
  });
  check(commands.length === 0, 'each command of the skill has run', commands.join('\n'));
});
