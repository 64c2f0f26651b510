/**
 * The example of batch inference runs as an array, without a fault, with a notice, and with a crash. Run it with
 * `node test/integ/journeys/batch-inference.ts` after `npm run build`. It needs python3.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { check, journey, ROOT } from './shell.ts';

const IDS = Array.from({ length: 240 }, (_, index) => `q${index}`);
const TASK = {
  id: 'answers',
  array: '0-1',
  workdir: 'job',
  command: 'python3 run_batch.py requests.jsonl --shards 2 --concurrency 4 -- python3 server.py'.split(' '),
  env: { ANSWER_SECONDS: '0.7' },
  checkpoint: { folder: 'ckpt', interval: '2s' },
  output: 'out',
  retries: 0,
};

await journey(async (user) => {
  user.install();
  user.environment.SYNKTI_CLUSTER = 'rehearsal';
  user.shell('cp -r node_modules/synkti/examples/batch-inference job');
  user.write('job/server.py', readFileSync(join(ROOT, 'test/examples/batch-server.py')));
  const requests = IDS.map((id) => ({ custom_id: id, method: 'POST', url: '/v1/completions', body: { prompt: id } }));
  user.write('job/requests.jsonl', requests.map((one) => `${JSON.stringify(one)}\n`).join(''));
  user.write('tasks.jsonl', JSON.stringify(TASK));

  // The rehearsal keeps the cluster of the crash.
  await user.during('synkti rehearse --task-file tasks.jsonl --same-result', (shown) => {
    for (const fault of ['a notice', 'a crash']) {
      const passed = new RegExp(`^ *(ok|PASS) +The result is the same after ${fault}`, 'im');
      check(passed.test(shown), `the result is the same after ${fault}`, shown);
    }
    const logs = [0, 1].map((index) => user.shell(`synkti tasks logs answers-${index}`)).join('');
    check(/^[1-9]\d* of \d+ requests have a result/m.test(logs), 'a task has continued with saved results', logs);
    user.shell('synkti tasks get answers results');
    const lines = user.shell('python3 job/merge.py job/requests.jsonl results').trimEnd().split('\n');
    const answers = lines.map((line) => JSON.parse(line).response.body.choices[0].text);
    check(answers.join() === IDS.join(), 'each request has exactly one answer, its own');
  });
});
