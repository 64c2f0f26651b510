/** Runs probe.py plainly and as a task, and checks each row of the table in docs/process.md. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { check, type User } from '../journeys/shell.ts';

type Observed = Readonly<Record<string, unknown>>;
/** Judges a row whose value differs from that of the plain run. @param said is all that `synkti run` has printed */
type Judge = (value: unknown, said: string) => boolean;

const is =
  (expected: unknown): Judge =>
  (value) =>
    isDeepStrictEqual(value, expected);

/** Every other row must be the same as in the plain run. */
const DIFFERENCES: Readonly<Record<string, Judge>> = {
  'unsent variable': is(null),
  'time zone': (offset) => offset !== '+0930',
  'working directory': (path, said) => /\/work$/.test(String(path)) && /absolute path[^:]*: "place"/.test(said),
  'hard link': is(false),
  // The local cluster has the umask of the shell that started it.
  modes: (modes) => /^0o74[05],0o74[05]$/.test(String(modes)),
  umask: (mask) => mask === '0o22' || mask === '0o27',
  user: (id) => id === process.getuid?.() || Number(id) >= 70_000,
  'open files': (count) => Number(count) >= 1_024,
};

const SETUP = `mkdir -p files/empty; echo a > files/plain; ln files/plain files/hard; ln -s plain files/link
echo b > files/private; chmod 400 files/private; printf '#!/bin/sh\\necho ran' > files/script; chmod +x files/script
echo input > input; echo place > .gitignore
git init -q; git add -A; git -c user.name=a -c user.email=a@example.com commit -qm first`;
const SHELL = 'umask 027; unset LC_ALL LC_CTYPE; export LANG=C.UTF-8 TZ=ABC-9:30 PROBE_GIVEN=1 PROBE_UNSENT=1';
const WITHOUT = '--without PROBE_UNSENT --without TZ';
const ARGUMENTS = `'' '*' 'a b' ü '$HOME' --json`;

/** @param run the command `synkti run`, with the flags that select a cluster */
export function compareProbe(user: User, run: string): void {
  user.write('probe/probe.py', readFileSync(join(import.meta.dirname, 'probe.py')));
  const cwd = join(user.folder, 'probe');
  user.shell(`set -e; ${SETUP}`, { cwd });
  const observe = (program: string): readonly [Observed, string] => {
    const said = user.shell(`${SHELL}; ${program} probe.py ${ARGUMENTS} < input > ../observed; rm -f place`, { cwd });
    const printed = readFileSync(join(user.folder, 'observed'), 'utf8');
    check(printed.startsWith('{'), 'the probe prints its rows', printed + said);
    return [JSON.parse(printed), said.replace(/\s+/g, ' ')];
  };
  const [plain] = observe('python3');
  const command = `${run} --git --env PROBE_GIVEN`;
  const refusal = user.shell(`${SHELL}; ${command} probe.py`, { cwd, codes: [2] });
  check(refusal.includes(WITHOUT), 'run stops for the variables that the task would lack', refusal);
  const [task, said] = observe(`${command} ${WITHOUT}`);
  for (const [row, expected] of Object.entries(plain)) {
    const judge = DIFFERENCES[row];
    const details = `${said}\nplain: ${JSON.stringify(expected)}\ntask: ${JSON.stringify(task[row])}`;
    check((judge ?? is(expected))(task[row], said), `${row}: ${judge ? 'as documented' : 'the same'}`, details);
  }
}
