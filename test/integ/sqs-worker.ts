/**
 * Rehearses examples/cdk/sqs-worker.ts: messages start a cluster without nodes, and its node is interrupted in the middle
 * of one. Run it with `node test/integ/sqs-worker.ts` after `npm run build`. The `python3` on the PATH needs boto3.
 *
 * The worker runs as a process. With `--docker`, it runs in its container. With `--plain`, its `stopTimeout` is shorter
 * than a message, and the rehearsal must fail.
 */
import { join } from 'node:path';
import { check, journey, ROOT } from './journeys/shell.ts';

const isPlain = process.argv.includes('--plain');
const WORKER = join(ROOT, 'examples/cdk/sqs-worker/worker.py');

await journey(async (user) => {
  const app = `node --conditions=synkti-source test/lib/sqs-worker-app.ts ${isPlain ? 1 : ''}`;
  const worker = process.argv.includes('--docker') ? '--docker' : `--stub "worker=python3 -B ${WORKER}"`;
  const job = '--run "python3 -B examples/cdk/sqs-worker/job.py 2 60" --interrupt 0@60s --notice 120s';
  const command = `node dist/synkti.mjs rehearse --app "${app}" ${worker} ${job}`;
  const report = user.shell(command, { cwd: ROOT, codes: [isPlain ? 1 : 0] });
  process.stdout.write(report);
  const [, nodes, repeated] = /2 of 2 messages on (\d+) nodes in \d+ s, (\d+) repeated/.exec(report) ?? [];
  check(/Scaling: 0 nodes, 1 after/.test(report), 'the messages started the first node', report);
  check(nodes === '2', 'the replacement took over', report);
  check(
    repeated === (isPlain ? '1' : '0'),
    isPlain ? 'one message was repeated' : 'each message was handled once',
    report,
  );
});
