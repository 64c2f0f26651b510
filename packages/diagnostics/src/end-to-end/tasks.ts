/** The steps of the end-to-end test that use `synkti up` and `synkti run`: the job, and the GPU. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pause } from '@synkti/aws/pause';
import { openCluster } from '@synkti/client';
import { startTimesOf } from '@synkti/core/tasks/queue/reports/start-times';
import type { Attempt, Lease } from '@synkti/core/tasks/queue/task';
import { embeddedFile } from '@synkti/embedded';
import { expectOwnDrain } from './agents.ts';
import { crash, interrupt } from './faults.ts';
import { clusterOf } from './names.ts';
import { JOB_VCPUS } from './plan.ts';
import { deploy, deployed } from './stacks.ts';
import { type Ended, expect, failureOf, issuesText, NEVER, NotYet, type TestRun } from './test-run.ts';

/** What programs/job.py computes without Synkti. */
export const JOB_RESULT = 'e4cde78208be57c7';
const GPU_RESULT = '4096 4096';

/** A `synkti run` that follows its task in the background. */
class Job {
  readonly #stop = new AbortController();
  readonly #ending: Promise<Ended>;
  #ended: Ended | null = null;
  output = '';

  readonly test: TestRun;
  readonly part: 'job' | 'gpu';
  readonly id: string;

  constructor(test: TestRun, part: 'job' | 'gpu', id: string, words: string[]) {
    this.test = test;
    this.part = part;
    this.id = id;
    const { programs } = test;
    const project = join(programs.folder, part);
    mkdirSync(project, { recursive: true });
    writeFileSync(join(project, `${part}.py`), embeddedFile(`end-to-end-${part}.py`));
    writeFileSync(join(project, 'requirements.txt'), part === 'job' ? 'xxhash\n' : 'torch\n');
    const signal = AbortSignal.any([test.signal, this.#stop.signal]);
    const onOutput = (output: string): void => {
      this.output = output;
    };
    this.#ending = programs.synkti(['run', '--cluster', this.cluster, '--id', id, ...words], {
      signal,
      onOutput,
      cwd: project,
    });
    this.#ending.then(
      (ended) => (this.#ended = ended),
      () => {},
    );
  }

  get cluster(): string {
    return clusterOf(this.test.plan.run, this.part);
  }

  /** Waits until the task's lease fulfills a condition. @throws Failure if `run` ends before that */
  waitFor<T>(
    what: string,
    minutes: number,
    find: (lease: Lease, submittedMs: number) => T | undefined | false,
  ): Promise<T> {
    const { test, cluster, id } = this;
    return test.until(minutes, async () => {
      const ended = this.#ended;
      const { reader } = await (await openCluster({ cluster }, test.session, { needsSize: false })).tasks();
      const task = (await reader.read([id])).tasks.find((one) => one.id === id);
      const found = task?.lease && find(task.lease, task.submittedMs);
      if (found) return found;
      if (ended !== null) throw failureOf('synkti run', ended);
      return new NotYet(
        `The task is ${task?.state ?? 'missing'}, and ${what}. ${issuesText(await test.view(cluster))}`,
      );
    });
  }

  /** Waits for the end of `run`, compares the file that it has downloaded, and returns the task's executions. */
  async finish(minutes: number, wanted: string): Promise<readonly Attempt[]> {
    const attempts = await this.waitFor(
      'has not finished',
      minutes,
      (lease) => lease.state === 'done' && lease.attempts,
    );
    const ended = await this.test.until(
      5,
      async () => this.#ended ?? new NotYet('The task is done, but "synkti run" has not ended.'),
    );
    if (ended.code !== 0) throw failureOf('synkti run', ended);
    const path = join(this.test.programs.folder, this.part, 'synkti-results', this.id, 'result.txt');
    const result = existsSync(path) ? readFileSync(path, 'utf8') : 'missing';
    expect(result === wanted, `The result is ${result} instead of ${wanted}.`);
    return attempts;
  }

  /** Ends the task if it is still open, and adds its record and its logs to the archive. */
  async close(): Promise<void> {
    const { test, cluster, id } = this;
    const run = (...words: string[]): Promise<Ended> =>
      test.programs.synkti(['tasks', ...words, id, '--cluster', cluster], { signal: test.limit(5, NEVER) });
    const hasSucceeded = this.#ended?.code === 0;
    test.files[`${this.part}/task-${id}.txt`] = (await run('show')).output;
    if (!hasSucceeded) {
      await run('logs', '--setup');
      await run('logs');
      await run('cancel');
    }
    this.#stop.abort();
    await this.#ending.catch(() => {});
  }
}

const programStartMs = (attempt: Attempt): number => attempt.startedMs + (startTimesOf(attempt)?.totalMs ?? Number.NaN);

async function up(test: TestRun, part: 'job' | 'gpu', flags: readonly string[]): Promise<string> {
  const cluster = clusterOf(test.plan.run, part);
  const { freePlanApp } = test.programs;
  const ended =
    freePlanApp === null
      ? await test.programs.synkti(['up', '--cluster', cluster, ...flags, '--yes'], { signal: test.limit(35) })
      : await deploy(test, freePlanApp, '--no-rollback');
  await deployed(test, part, freePlanApp === null ? 'synkti up' : 'cdk deploy', ended);
  const { nodes } = await test.view(cluster);
  expect(nodes.length === 0, `The cluster has ${nodes.length} nodes, although it has no task.`);
  return freePlanApp === null ? '' : 'It was deployed with the CDK, because up refuses the Free plan.';
}

const NO_CLUSTER = 'the cluster could not be created';

export async function testJob(test: TestRun): Promise<void> {
  const { job: noJob, interruptions } = test.plan.obstacles;
  const isUp = await test.check(
    'job',
    '"synkti up" creates a cluster without nodes',
    () => up(test, 'job', ['--max-vcpus', String(JOB_VCPUS)]),
    noJob,
  );
  let obstacle = noJob ?? (!isUp && !test.signal.aborted && NO_CLUSTER);
  let isFirst = true;
  for (const fault of ['interruption', 'crash'] as const) {
    const text = `The job gives its known result after ${fault === 'crash' ? 'a crash' : 'an interruption'}`;
    const skip = obstacle || (fault === 'interruption' && interruptions);
    if (skip || test.signal.aborted) {
      await test.check('job', text, async () => '', skip);
      continue;
    }
    const job = newJob(test, fault, fault);
    if (
      isFirst &&
      !(await test.check('job', 'A task starts a node, and installs a compiled package', () => start(job)))
    ) {
      obstacle = 'no task has started';
    }
    isFirst = false;
    await test.check('job', text, () => survive(job, fault), obstacle);
    await job.close();
  }
  await test.check('job', 'A draining node hands its job to a peer', () => handOff(test), obstacle);
}

function newJob(test: TestRun, id: string, fault: 'interruption' | 'crash'): Job {
  // Synkti uploads a state at most twice per interval. The other job must save because of its notice, not of the time.
  const interval = fault === 'crash' ? '10s' : '1h';
  return new Job(test, 'job', id, ['--checkpoint', 'state', '--checkpoint-interval', interval, 'job.py', fault]);
}

/** One job fills a node until the other has started on a second one. Canceling it leaves a peer with room. */
async function handOff(test: TestRun): Promise<string> {
  const open = [newJob(test, 'filler', 'interruption')];
  try {
    const [{ instanceId: peer }] = await halfway(open[0] as Job);
    const job = newJob(test, 'handoff', 'interruption');
    open.push(job);
    const [{ instanceId }] = await halfway(job);
    await serving(job, instanceId);
    await open.shift()?.close();
    // The peer learns of the cancellation when it next renews the lease, and gossip then spreads its free room.
    const [workload] = (await test.view(job.cluster)).spec.workloads;
    await pause((workload?.kind === 'tasks' ? workload.leaseMs : 0) * 0.6, test.signal);
    await test.json(20, 'drain', instanceId, '--cluster', job.cluster, '--yes', '--force', '--no-wait');
    const [first, second] = await job.finish(15, JOB_RESULT);
    expect(
      first?.end === 'handed-off' && second?.instanceId === peer,
      `The job was not handed to ${peer}. Its first execution has ended as "${first?.end}", and the next ran on ${second?.instanceId}.`,
    );
    test.measure('A task pauses when a peer has room', programStartMs(second) - Number(first.endedMs), null);
    return `It continued on ${peer}.`;
  } finally {
    for (const job of open) await job.close();
  }
}

const serving = ({ test, cluster }: Job, instanceId: string): Promise<true> =>
  test.until(5, async () => {
    const { nodes } = await test.view(cluster);
    const isListed = nodes.some(({ node, condition }) => node.instanceId === instanceId && condition === 'serving');
    return isListed || new NotYet(`EC2 does not list ${instanceId} as a node that serves.`);
  });

const halfway = (job: Job): Promise<readonly [Attempt, number]> =>
  job.waitFor('has not printed its first line', 15, ({ attempts: [first] }, submittedMs) =>
    /^halfway$/m.test(job.output) && first?.start !== undefined ? ([first, submittedMs] as const) : undefined,
  );

async function start(job: Job): Promise<string> {
  const [first, submittedMs] = await halfway(job);
  const boot = startTimesOf(first)?.boot;
  if (boot !== undefined) job.test.measure('A node for tasks boots', boot.readyMs - boot.launchedMs, '60 to 90 s');
  job.test.measure('The first task starts', programStartMs(first) - submittedMs, '75 to 120 s');
  return `It runs on ${first.instanceType} (${first.lifecycle}).`;
}

async function survive(job: Job, fault: 'interruption' | 'crash'): Promise<string> {
  const { test, cluster } = job;
  const [{ instanceId, lifecycle }] = await halfway(job);
  let complaints = '';
  if (fault === 'crash') await job.waitFor('has no checkpoint', 5, ({ checkpoint }) => checkpoint !== null);
  else expect(lifecycle === 'spot', 'The node is On-Demand, so no Spot launch has succeeded. See job/slots.jsonl.');
  await serving(job, instanceId);
  const faultMs = Date.now();
  if (fault === 'crash') await crash(test, instanceId);
  else {
    complaints = await interrupt(test, cluster, instanceId);
    await expectOwnDrain(test, cluster, instanceId);
  }
  const [first, second] = await job.finish(15, JOB_RESULT);
  const wanted = fault === 'crash' ? 'lost' : 'interrupted';
  expect(
    first?.end === wanted && second !== undefined,
    `The first execution has ended as "${first?.end}", not as "${wanted}".`,
  );
  if (fault === 'crash') test.measure('A task pauses after a crash', programStartMs(second) - faultMs, null);
  else test.measure('A task pauses after a notice', programStartMs(second) - Number(first.endedMs), '166 s');
  return `It continued on ${second.instanceId}.${complaints}`;
}

export async function testGpu(test: TestRun): Promise<void> {
  const { gpu, obstacles } = test.plan;
  if (gpu === null) return;
  const flags = ['--gpus', gpu.models.join(','), '--max-vcpus', String(gpu.maxVcpus)];
  const isUp = await test.check(
    'gpu',
    '"synkti up" creates a cluster with GPUs',
    () => up(test, 'gpu', flags),
    obstacles.gpu,
  );
  const obstacle = obstacles.gpu ?? (!isUp && NO_CLUSTER);
  const job = obstacle ? null : new Job(test, 'gpu', 'gpu', ['--gpus', '1', 'gpu.py']);
  let last: Attempt | undefined;
  const compute = async (): Promise<string> => {
    last = (await job?.finish(35, GPU_RESULT))?.at(-1);
    const launchedMs = last && startTimesOf(last)?.boot?.launchedMs;
    if (last && launchedMs)
      test.measure('A task with PyTorch starts', programStartMs(last) - launchedMs, '2 to 4 minutes');
    return `It ran on ${last?.instanceType} (${last?.lifecycle}).`;
  };
  const hasRun = await test.check('gpu', 'A task computes on the GPU, and continues after a pause', compute, obstacle);
  const reported = async (): Promise<string> => {
    const { usage } = await test.json(5, 'tasks', 'show', 'gpu', '--cluster', clusterOf(test.plan.run, 'gpu'));
    const { model, meanPercent = 0 } = (usage as Attempt['usage'] | null)?.gpu ?? {};
    expect(meanPercent > 0, `tasks show reports this usage: ${JSON.stringify(usage)}`);
    return `${model} was busy for ${meanPercent}% of the time.`;
  };
  await test.check(
    'gpu',
    "The task's use of the GPU is reported",
    reported,
    obstacle || (!hasRun && 'the task has not finished'),
  );
  await job?.close();
}
