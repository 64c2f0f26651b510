/**
 * A user checks with `rehearse --same-result` whether interruptions change the results of a file of tasks, some of which
 * have the usual mistakes. Run it with `node test/integ/journeys/same-result.ts` after `npm run build`. It needs make.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { check, journey, REHEARSED, type User } from './shell.ts';

/** Sums the numbers up to 40 in about 12 s. With FORGETS, it loses the sum, but not the step, when it resumes. */
const SUM = `step=0 sum=0
[ -e state/now ] && read -r step sum < state/now
[ -n "$FORGETS" ] && sum=0
echo "start at $step"
while [ "$step" -lt 40 ]; do
  sleep 0.3
  step=$((step + 1)) sum=$((sum + step))
  echo "$step $sum" > state/new && mv state/new state/now
  echo '{}' > "$SYNKTI_CHECKPOINT_MARKER.new" && mv "$SYNKTI_CHECKPOINT_MARKER.new" "$SYNKTI_CHECKPOINT_MARKER"
done
echo "sum: $sum"
echo finished
mkdir -p out && cd out || exit
echo "$sum" > sum.txt
{ head -c 3000000 /dev/zero; echo "$sum"; } > model.bin
date +%N > time.txt
echo "$SYNKTI_FENCING_TOKEN" > run.log
`;

/** After a crash, make takes the half-written file for complete. */
const MAKEFILE = `count.txt: lines.txt
\twc -l < lines.txt > $@
lines.txt:
\tfor n in $$(seq 12); do echo $$n; sleep 1; done > $@
`;

const sum = { workdir: 'job', command: ['sh', 'sum.sh'], checkpoint: 'state' };
const RIGHT = [
  { id: 'sweep', ...sum, output: 'out', each: { RATE: [1, 2] } },
  { id: 'prints', ...sum },
  { id: 'short', command: ['true'] },
  { id: 'report', after: ['sweep'], command: ['sh', '-c', 'sleep 5; echo one; echo two'] },
];
const WRONG = [
  { id: 'forgets', ...sum, output: 'out', env: { FORGETS: '1' } },
  { id: 'misprints', ...sum, env: { FORGETS: '1' } },
  { id: 'make', workdir: 'job', command: ['make', '-s'], checkpoint: '.', output: '.' },
  { id: 'fails', retries: 0, command: ['sh', '-c', 'exit 3'] },
];

interface Compared {
  readonly key: string;
  readonly tested: boolean;
  readonly different: readonly string[];
  readonly notComparable: readonly string[];
}

function rehearse(user: User, tasks: readonly object[]) {
  user.write('tasks.jsonl', tasks.map((task) => JSON.stringify(task)).join('\n'));
  const flags = "--task-file tasks.jsonl --same-result --exclude '*.log' --json report.json";
  const text = user.shell(`synkti rehearse ${flags}`, REHEARSED);
  const { passed, sameResult } = JSON.parse(readFileSync(join(user.folder, 'report.json'), 'utf8'));
  const runs: readonly { readonly kind: string; readonly compared?: readonly Compared[] }[] = sameResult.runs;
  const find = (fault: string, id: string): Compared | undefined =>
    runs.find(({ kind }) => kind === fault)?.compared?.find(({ key }) => key === `${id}.1`);
  return { text, passed, find };
}

await journey(async (user) => {
  user.install();
  user.write('job/sum.sh', SUM);
  user.write('job/Makefile', MAKEFILE);
  const right = rehearse(user, RIGHT);
  const wrong = rehearse(user, WRONG);
  for (const fault of ['notice', 'crash']) {
    const { text, find } = right;
    check(text.includes(`PASS  The result is the same after a ${fault}`), `correct tasks pass the ${fault}`, text);
    const isEachTested = [['sweep-0', 'sweep-1'], ['prints'], ['report']].every((ids) =>
      ids.some((id) => find(fault, id)?.tested),
    );
    check(isEachTested && text.includes(`Not tested with a ${fault}: short.`), `a ${fault} hits each program`, text);
    check(find(fault, 'sweep-0')?.notComparable.join() === 'time.txt', 'a time is not comparable', text);
    const forgets = wrong.find(fault, 'forgets');
    check(forgets?.different.join() === 'model.bin,sum.txt', `the ${fault} shows a lost sum`, wrong.text);
    check(wrong.find(fault, 'misprints')?.different.join() === '(log)', 'also if it is only printed', wrong.text);
  }
  const halfWritten = /make\.1: the program failed, .{0,150} left these files half written, .{0,50}"lines\.txt"/;
  check(halfWritten.test(wrong.text.replace(/\s+/g, ' ')), 'the crash shows the half-written file', wrong.text);
  check(!wrong.text.includes("--exclude '(log)'"), 'no advice hides the printed sum', wrong.text);
  check(wrong.passed === false, 'the rehearsal of the wrong tasks fails', wrong.text);
});
