/** Counts the S3 requests of three workloads, at a usual size and at ten times that. All times are virtual. */
import { Idler } from '@synkti/core/test/tasks/worker/queue/idler';
import { Cluster } from '@synkti/jobs/test/tasks/pipeline-cluster';
import { play } from '../dst/story/play.ts';

const print = (text: string): unknown => process.stdout.write(`${text}\n`);

for (const count of [20, 200]) {
  const { s3 } = await play(`cluster nodes=3 tasks=2
    aws boot=1s
    5s submit id=a count=${count} work=5s
    5s submit id=c count=${count} singles after=a work=100ms`);
  print(`${count} tasks after an array of ${count}: ${s3.requests.get('put')} writes`);
}

for (const length of [1_000, 10_000]) {
  const cluster = new Cluster();
  await cluster.submit({ id: 's0' }, ...Array.from({ length }, (_, n) => ({ id: `s${n + 1}`, after: `s${n}` })));
  cluster.store.calls.length = 0;
  await cluster.view(`s${length}`);
  const reads = cluster.store.calls.filter((call) => call.startsWith('get')).length;
  print(`The last task of a chain of ${length}: ${reads} objects read`);
}

for (const running of [1_500, 15_000]) {
  print(`A submission beside ${running} running tasks: ${new Idler(running).announce({})} pages in a minute`);
}
