/**
 * Rehearses the examples for Dask and torchrun with the real engines, and interrupts both workers during the job. Run it
 * with `node test/integ/engines.ts dask` or `torchrun` after `npm run build`. The `python3` on the PATH needs the
 * packages `dask` and `distributed`, or `torch` and `boto3`.
 *
 * With `--plain`, the workload has no `stopWhen` and no health check, and the script only prints its figures. Other
 * flags go to `synkti rehearse`.
 */
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { check, journey, ROOT, say, type User } from './journeys/shell.ts';

const [engine = 'dask', ...flags] = process.argv.slice(2);
const isPlain = flags.includes('--plain');
const STEPS = 200;
const logFolder = (user: User): string =>
  flags.includes('--keep-logs') ? (flags[flags.indexOf('--keep-logs') + 1] ?? '') : join(user.folder, 'logs');
const DASK_RESULT = /80 tasks on (\d+) workers in \d+ s, (-?\d+) repeated/;

const WAIT_FOR_TRAINING = `
import boto3, os, time
s3, step = boto3.client("s3"), 0
while step < ${STEPS}:
    time.sleep(1)
    try: step = int(s3.head_object(Bucket=os.environ["SYNKTI_OUTPUT_Bucket"], Key="checkpoint.pt")["Metadata"]["step"])
    except s3.exceptions.ClientError: pass
`;

function rehearse(user: User, job: string, interruptAt: string): string {
  const app = `node --conditions=synkti-source test/lib/engines-app.ts ${engine} ${isPlain ? 'plain' : ''}`;
  const scenario = ['--interrupt', `1,2@${interruptAt}`, '--notice', '90s', '--wait', '5m'];
  const others = ['--keep-logs', logFolder(user), ...flags.filter((flag) => flag !== '--plain')];
  const args = ['dist/synkti.mjs', 'rehearse', '--app', app, '--run', `python3 -B ${job}`, ...scenario, ...others];
  const { status, stdout, stderr } = spawnSync('node', args, { cwd: ROOT, env: user.environment, encoding: 'utf8' });
  const report = `${stdout}${stderr}`;
  process.stdout.write(report);
  if (!isPlain) check(status === 0, 'the rehearsal passes');
  return report;
}

function dask(user: User): void {
  const report = rehearse(user, 'examples/cdk/engines/dask_job.py', '8s');
  const [result = '', workers, repeated] = DASK_RESULT.exec(report.replace(/\s+/g, ' ')) ?? [];
  say(result);
  if (isPlain) return;
  check(Number(workers) > 2, 'the replacements took over during the job');
  check(repeated === '0', 'no task ran twice');
}

function torchrun(user: User): void {
  user.write('wait.py', WAIT_FOR_TRAINING);
  rehearse(user, join(user.folder, 'wait.py'), '20s');
  const logs = readdirSync(logFolder(user), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('main.log'))
    .map((path) => readFileSync(join(logFolder(user), path), 'utf8'))
    .map((text) => [...text.matchAll(/^step (\d+) on \d+ ranks at ([\d.]+)$/gm)])
    .filter((steps) => steps.length > 0);
  const steps = logs.flat().map(([, step]) => Number(step));
  const times = logs.flatMap((one) => one.map(([, , time]) => Number(time))).sort((a, b) => a - b);
  const pause = Math.max(...times.map((time, i) => time - (times[i - 1] ?? time)));
  const seconds = (times.at(-1) ?? 0) - (times[0] ?? 0);
  const repeated = steps.length - STEPS;
  say(`${STEPS} steps in ${seconds.toFixed(0)} s, ${repeated} repeated, longest pause ${pause.toFixed(0)} s`);
  if (isPlain) return;
  check(logs.length > 1, 'another node took over during the training');
  check(new Set(steps).size === STEPS && repeated === 0, 'each step ran once');
}

await journey(async (user) => {
  if (engine === 'dask') dask(user);
  else if (engine === 'torchrun') torchrun(user);
  else throw new Error(`The engine ${engine} is unknown. Use dask or torchrun.`);
});
