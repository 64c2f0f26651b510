/**
 * With the packed package and the times of AWS, a TensorBoard that keeps running sees a curve grow through an interruption,
 * and py-spy finds the training's function. Run it with `node test/integ/inspection/training.ts VENV` after
 * `npm run build`, with a virtual environment that has both. It prints the figures of docs/figures.md, and judges none.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { check, journey, say } from '../journeys/shell.ts';
import { type Account, openAccount, synthesize, until } from './account.ts';

const bin = `${process.argv[2]}/bin`;

await journey(async (user) => {
  user.install();
  user.shell(`mkdir job && cp ${import.meta.dirname}/train.py job`);
  const account = await openAccount(user, synthesize(user, 'app'), 1);
  try {
    const { run, become, repeat } = account;
    await become('submitter');
    await run(`synkti submit --id fit --workdir job --checkpoint ckpt -- ${bin}/python train.py`);
    await repeat('synkti tasks logs fit', /step \d/);
    for (const words of ['exec fit -- id', 'get fit --live .']) {
      check(
        (await run(`synkti tasks ${words}`, 2)).includes('grantInspectTasks'),
        'a submitter learns which grant it lacks',
      );
    }
    const slow = account.start('synkti tasks logs -f fit');
    check((await slow.shows(/step \d/)).includes('30 s behind'), 'a submitter follows the log as before');
    await countRequests(account, 'While a submitter follows a log');
    slow.child.kill('SIGINT');
    await slow.ended;
    await become('researcher');
    await measure(account);
    const stack = await run(
      `synkti tasks exec fit -- 'for p in $(pgrep python); do if [ /proc/$p/cwd -ef . ]; then ${bin}/py-spy dump -p $p; fi; done'`,
    );
    check(/train_forever \(train.py:\d+\)/.test(stack), 'py-spy shows where the training is', stack);
    await followCurve(account);
  } finally {
    await account.close();
  }
});

async function countRequests({ cloud }: Account, what: string): Promise<void> {
  const count = (): number[] =>
    [/^GetObject/, /^(PutObject|ListObjects)/].map((name) =>
      cloud.calls().reduce((sum, one) => sum + (name.test(one.action) ? one.count : 0), 0),
    );
  const before = count();
  await sleep(30_000);
  const [reads, others] = count().map((sum, at) => 120 * (sum - (before[at] ?? 0)));
  say(`${what}, the cluster and its users make ${reads} reads and ${others} writes and listings in an hour.`);
}

async function measure(account: Account): Promise<void> {
  await countRequests(account, 'While nobody looks');
  const times: number[] = [];
  for (const words of ['list fit', ...Array(5).fill('exec fit -- true')]) {
    const startMs = performance.now();
    await account.run(`synkti tasks ${words}`);
    times.push(Math.round(performance.now() - startMs));
  }
  say(`A listing of the task takes ${times[0]} ms, and five commands in a row ${times.slice(1).join(', ')} ms.`);
  const log = account.start('synkti tasks logs -f fit');
  await log.shows(/step \d/);
  const lags: number[] = [];
  log.child.stdout.on('data', (text) => {
    for (const [, ms] of String(text).matchAll(/at (\d{13})/g)) lags.push(Date.now() - Number(ms));
  });
  // The first half minute has more requests.
  await sleep(30_000);
  await countRequests(account, 'While a log is followed');
  log.child.kill('SIGINT');
  await log.ended;
  say(`${lags.length} lines of the log were at most ${Math.max(...lags)} ms behind.`);
}

async function followCurve({ run, start, interrupt }: Account): Promise<void> {
  const log = start('synkti tasks logs -f fit');
  const copy = start('synkti tasks get fit live --live ckpt/runs --follow');
  const board = start(
    `${bin}/tensorboard --logdir live --host 127.0.0.1 --port 0 --reload_interval 1 --samples_per_plugin scalars=100000`,
  );
  const [url] = /http:\/\/127.0.0.1:\d+\//.exec(await board.shows(/http:\/\/127.0.0.1:\d+\//)) ?? [];
  async function curve(): Promise<number[]> {
    const response = await fetch(`${url}data/plugin/scalars/scalars?run=ckpt/runs&tag=loss`);
    return response.ok ? ((await response.json()) as number[][]).map(([, step = 0]) => step) : [];
  }
  async function grows(): Promise<void> {
    for (let n = 0; n < 3; n++) {
      const last = (await curve()).at(-1) ?? 0;
      await until(async () => ((await curve()).at(-1) ?? 0) > last);
    }
    say(`TensorBoard has ${(await curve()).length} steps.`);
  }
  await grows();
  await interrupt('fit');
  await copy.shows(/Following execution 2/);
  await grows();
  await start('synkti tasks exec fit -- touch enough').ended;
  const [copied, logged] = [await copy.ended, await log.ended];
  check(copied.code === 0 && !copied.output.includes('may be missing'), 'the copy ends with the task', copied.output);
  const steps = [...logged.output.matchAll(/^step (\d+)/gm)].map(([, step]) => Number(step));
  check(!logged.output.includes('behind'), 'the log needs no access to the node', logged.output);
  check(
    steps.every((step, at) => at === 0 || step === (steps[at - 1] ?? 0) + 1),
    'the log has each step once',
    logged.output,
  );
  await until(async () => (await curve()).at(-1) === steps.at(-1));
  check(
    (await curve()).every((step, at) => step === at + 1),
    `TensorBoard has all ${steps.at(-1)} steps of both nodes`,
  );
  check((await run('synkti tasks show fit')).includes('touch enough'), 'the notes list the command');
}
