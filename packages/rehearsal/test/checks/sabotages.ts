/** For each check of a rehearsal, a run that passes it, and one thing that goes wrong in that run. */

import type { TimelineEvent } from '@synkti/client/checks';
import { wallMs } from '@synkti/core/time';
import type { RehearsalTimeline } from '../../src/checks/checks.ts';
import type { WorkloadStop } from '../../src/checks/stops.ts';
import type { AnswerFact } from '../../src/llm/facts.ts';
import type { DeployedApp } from '../../src/scenario/plan.ts';
import type { TaskFacts } from '../../src/tasks/facts.ts';
import { change, stackTimeline } from '../stack/facts.ts';
import { CALM, goodEvents, ledgerOf, node, silentEvents, timelineOf } from '../story.ts';
import { attempt, execution, goodFacts, goodWrites, write } from '../tasks/facts.ts';
import { type Changes, event, factsWith } from '../tasks/own-facts.ts';

/** Returns the run with the sabotage, or without it. */
export type Run = (isSabotaged: boolean) => RehearsalTimeline;

const adding =
  (base: readonly TimelineEvent[], ...events: readonly TimelineEvent[]): Run =>
  (bad) =>
    timelineOf(bad ? [...base, ...events] : base);

/** Delays the events of this time. */
const delayed = (events: readonly TimelineEvent[], atMs: number, byMs: number): TimelineEvent[] =>
  events.map((event) => (event.atMs === atMs ? { ...event, atMs: atMs + byMs } : event));

const failing =
  (startedMs: number, reason: string): Run =>
  (bad) => {
    const failures = [{ startedMs, endedMs: startedMs + 100, reason }];
    return timelineOf(goodEvents(), { traffic: bad ? { ...CALM, failed: 1, failures } : CALM });
  };

const tasks =
  (sabotage: Partial<TaskFacts>): Run =>
  (bad) =>
    timelineOf(goodEvents(), { tasks: goodFacts(bad ? sabotage : {}) });

export const ownTask =
  (sabotage: Changes, good: Changes = {}): Run =>
  (bad) =>
    timelineOf(goodEvents(), { tasks: goodFacts({ own: factsWith(bad ? { ...good, ...sabotage } : good) }) });

/** The task comes from the job of `--run`. */
export const jobTask =
  (sabotage: Changes): Run =>
  (bad) =>
    timelineOf(goodEvents(), {
      jobTasks: { ...factsWith(bad ? sabotage : {}), leaseMs: 6_000, disturbsLeases: false },
    });

const answers =
  (sabotage: Partial<AnswerFact>): Run =>
  (bad) => {
    const times = { startedMs: 10_000, endedMs: 19_000, latestTextMs: 15_000, silenceMs: 100 };
    const answer = { ...times, tokens: 180, result: 'continued', problem: null, excerpt: null } as const;
    const facts = { relay: true, tokensPerSecond: 20, answers: [{ ...answer, ...(bad ? sabotage : {}) }] };
    return timelineOf(goodEvents(), { answers: facts });
  };

const STOP = { instanceId: 'i-a', workload: 'worker', sidecar: null, atMs: 21_000, timeoutMs: 5_000, tookMs: 5_000 };

export const worker = (stop: Partial<WorkloadStop>, ...events: readonly TimelineEvent[]): RehearsalTimeline => {
  const stops = [{ ...STOP, isKilled: false, hasHandler: true, why: null, exitCode: 0, ...stop }];
  const workloads = { stops, stopTimeoutsMs: { worker: 5_000 }, services: [], isShortened: true };
  return timelineOf([...goodEvents(), ...events], { traffic: null, workloads });
};

const deployment =
  (app: DeployedApp): Run =>
  (bad) => {
    const rollout = { doneMs: bad ? null : 40_000, left: bad ? ['slot 1 still has i-b'] : [], because: [], log: [] };
    const events = [...goodEvents(), ...serves(20_000, 'i-d', 1, 2)];
    return stackTimeline(events, { changes: [change('update', 5_000, 2, { app, rollout })] });
  };

const serves = (atMs: number, id: string, slot: number, generation: number, rest = {}): TimelineEvent[] => [
  { atMs, type: 'launched', node: { ...node(id, slot, generation), templateVersion: 1, ...rest } },
  { atMs: atMs + 4_000, type: 'target', instanceId: id, state: 'healthy' },
];
const ends = (atMs: number, instanceId: string): TimelineEvent => ({ atMs, type: 'ended', instanceId });
const report = (drainSteps = ledgerOf('i-a', 0, 10_500, 30_000), atMs = 18_000): TimelineEvent[] => [
  ...goodEvents().filter(({ type }) => type !== 'drain-report'),
  { atMs, type: 'drain-report', drainSteps },
];

const FIRST = [...serves(-8_000, 'i-a', 0, 1), ...serves(-8_000, 'i-b', 1, 1)];
/** The node of the last slot is interrupted. */
const NOTICE: TimelineEvent[] = [
  { atMs: 10_000, type: 'notice', instanceId: 'i-b', deadlineMs: 30_000 },
  ends(30_000, 'i-b'),
];
const EXIT = { atMs: 5_000, type: 'workload-exit', instanceId: 'i-b', why: 'exit code 1', logLine: '' } as const;
const DENIAL = { role: 'NodeRole', action: 'ec2:CreateFleet', resource: '*', needed: '{}', why: '', count: 1 };
const JOB = { command: 'job', startedMs: 0, endedMs: 40_000, ending: 'exited', exceededMs: null, lastLines: [] };
const POOLS = ['us-east-1a', 'us-east-1b'].map((zone) => ({ zone, instanceType: 'm7g.large', subnetId: '' }));
const OUTPUT = {
  task: { output: 'out', outputFiles: { files: 1, bytes: 9 } },
  lease: { output: { fencingToken: 2, files: 1, bytes: 9 } },
};

/** Each row has the sabotage, the run, and a part of the reason that the check must give. */
export const SABOTAGES: Readonly<Record<string, readonly [sabotage: string, run: Run, reason: string]>> = {
  'no-failed-request': ['a request fails during a drain', failing(12_000, '502'), 'at 12.0 s: 502'],
  'no-other-failure': ['a request fails in a calm time', failing(50_000, '502'), 'at 50.0 s: 502'],
  'service-runs': ['the service crashes', adding(goodEvents(), EXIT), 'exited once by itself'],
  'outage-bounded': [
    'the load balancer keeps a failed node',
    (bad) => timelineOf(delayed(silentEvents(), 12_000, bad ? 5_000 : 0)),
    'still received requests',
  ],
  'slots-refilled': [
    'the replacement never serves',
    (bad) => timelineOf(goodEvents().filter(({ atMs }) => !bad || atMs !== 15_000)),
    'no replacement of slot 0 (i-a) served',
  ],
  'one-replacement': [
    'a healthy node is replaced',
    adding(goodEvents(), ...serves(40_000, 'i-d', 1, 2), ends(50_000, 'i-b')),
    'while i-b was healthy',
  ],
  'no-other-loss': [
    'a healthy node terminates',
    (bad) =>
      timelineOf([
        ...FIRST,
        { atMs: 5_000, type: 'change', what: 'update', desired: 2 },
        ...(bad ? [ends(9_000, 'i-b')] : []),
      ]),
    'terminated at 9.0 s',
  ],
  'acts-at-once': [
    'the agent sees the notice late',
    (bad) => timelineOf(bad ? delayed(report(ledgerOf('i-a', 0, 13_000, 30_000)), 10_600, 2_400) : goodEvents()),
    'acted after 3.0 s',
  ],
  'deregister-first': [
    'the node deregisters after its stop',
    (bad) => timelineOf(delayed(goodEvents(), 10_700, bad ? 7_000 : 0)),
    'stopped before the node was deregistered',
  ],
  'drained-in-time': [
    'the drain outlasts the notice',
    (bad) => timelineOf(bad ? report(ledgerOf('i-a', 0, 24_500, 30_000), 31_000) : goodEvents()),
    '1.0 s after the deadline',
  ],
  'no-self-termination': [
    'the interrupted node terminates itself',
    adding(goodEvents(), { atMs: 19_000, type: 'call', action: 'TerminateInstances', caller: 'i-a', ok: true }),
    'terminated itself',
  ],
  'failure-detected': [
    'the peers notice a failure late',
    (bad) => timelineOf(delayed(silentEvents(), 16_000, bad ? 4_900 : 0)),
    'was requested after 10.9 s',
  ],
  'nothing-left': [
    'a node runs outside of the slots',
    adding(goodEvents(), ...serves(40_000, 'i-d', 7, 1)),
    'i-d still runs',
  ],
  'zones-balanced': [
    'all nodes start in one zone',
    (bad) => {
      const second = serves(-8_000, 'i-b', 1, 1, bad ? {} : { zone: 'us-east-1b' });
      return timelineOf([...serves(-8_000, 'i-a', 0, 1), ...second], {
        spread: { pools: POOLS, firstRefusalMs: null },
      });
    },
    'not balanced',
  ],
  'invariants-hold': [
    'an agent logs a broken invariant',
    (bad) => timelineOf(goodEvents(), { brokenInvariants: bad ? [{ statement: 'A', reporters: ['i-a'] }] : [] }),
    'a bug in Synkti',
  ],
  'job-succeeds': [
    'the job fails',
    (bad) => timelineOf(goodEvents(), { job: { ...JOB, exitCode: Number(bad) } }),
    'it exited',
  ],
  'workers-run': ['a worker crashes', (bad) => worker({}, ...(bad ? [EXIT] : [])), 'exited once by itself'],
  'stops-in-time': ['a worker outlasts its stop timeout', (isKilled) => worker({ isKilled }), 'was killed 5.0 s after'],

  'calls-allowed': [
    'a role lacks a permission',
    (bad) => stackTimeline(FIRST, { denials: bad ? [DENIAL] : [] }),
    'no permission',
  ],
  'targets-reachable': [
    "the nodes' security group has no rule for the load balancer",
    (bad) =>
      stackTimeline(FIRST, { reach: { paths: 1, blocked: bad ? ['the nodes have no inbound rule for it'] : [] } }),
    'no inbound rule',
  ],
  'aws-reachable': [
    'a public subnet assigns no addresses',
    (bad) => stackTimeline(FIRST, { reach: { paths: 0, blocked: [], stranded: bad ? ['Public1'] : [] } }),
    'no public IPv4 address',
  ],
  'fallback-acts': [
    'the function replaces a hung node late',
    (bad) => {
      const hung = { atMs: 8_000, type: 'agent-dead', instanceId: 'i-b' } as const;
      return stackTimeline([...FIRST, hung, ...NOTICE, ...serves(bad ? 22_000 : 14_000, 'i-c', 1, 2)]);
    },
    'was launched after 12.0 s',
  ],
  'update-rolled': [
    'an update skips the last slot',
    (bad) => {
      const first = [...serves(6_000, 'i-c', 0, 2, { templateVersion: 2 }), ends(20_000, 'i-a')];
      const last = bad ? [] : [...serves(21_000, 'i-d', 1, 2, { templateVersion: 2 }), ends(35_000, 'i-b')];
      return stackTimeline([...FIRST, ...first, ...last], {
        changes: [change('update', 5_000, 2, { templateVersion: 2 })],
      });
    },
    'still has i-b with the old version',
  ],
  'app-upgraded': ['a node keeps the former app', deployment('current'), 'still has i-b'],
  'app-rolled-back': ['a node keeps the current app', deployment('former'), 'still has i-b'],
  'size-followed': [
    'a scale-in leaves a node running',
    (bad) => {
      const third = [...serves(-8_000, 'i-c', 5, 1), ...(bad ? [] : [ends(20_000, 'i-c')])];
      return stackTimeline([...FIRST, ...third], { changes: [change('scale', 5_000, 2)] });
    },
    'never had 2 nodes',
  ],
  'capacity-bridged': [
    'no on-demand node starts in a shortage',
    (bad) => {
      const shortage = { atMs: 9_000, type: 'shortage', capacityType: 'spot', over: false } as const;
      const bridge = bad ? [] : serves(14_000, 'i-c', 1, 2, { capacityType: 'on-demand' });
      return stackTimeline([...FIRST, shortage, ...NOTICE, ...bridge]);
    },
    'had no replacement during the capacity shortage',
  ],
  'stack-deleted': [
    'a queue outlasts the stack',
    (bad) => stackTimeline(FIRST, { left: bad ? ['queue'] : [] }),
    'not deleted',
  ],

  'tasks-once': ['a record gets lost', tasks({ records: goodFacts().records.slice(1) }), 'its record is missing'],
  'results-right': [
    'a task computes something else',
    tasks({ tasks: goodFacts().tasks.map((task) => ({ ...task, result: 'other' })) }),
    'the result of one.1 is wrong',
  ],
  'no-torn-checkpoint': [
    'a checkpoint mixes two states',
    tasks({ executions: [...goodFacts().executions, { ...execution('one', 14_000, 45, 45), state: 'torn' }] }),
    'files that do not match',
  ],
  'redone-bounded': [
    'tasks start again from nothing',
    tasks({ executions: ['one', 'two'].flatMap((id) => [execution(id, 1_000, 0, 95), execution(id, 11_000, 0, 100)]) }),
    'repeated after',
  ],
  'stale-holder': [
    'a node writes a lease that it has lost',
    tasks({ writes: goodWrites().toSpliced(9, 0, write(12_000, 'i-b', 'two', 'held', 1, { nonce: 'late' })) }),
    'two.1',
  ],
  'tasks-succeed': [
    'a task uses up its retries',
    ownTask({
      lease: { state: 'failed', attempts: [{ ...attempt(1, 'i-a', 'failed'), exitCode: 3, endedMs: wallMs(9) }] },
    }),
    'failed with exit code 3',
  ],
  'saves-complete': [
    'a task saves for too long',
    ownTask({ stop: { killed: true, marked: false, saveMs: 100_000 } }),
    'before it had saved',
  ],
  'tasks-resume': [
    'a task leaves its folder empty',
    ownTask({ checkpoint: { contents: { files: 0, digest: '' } } }),
    'started from nothing',
  ],
  'leases-kept': [
    'a healthy node renews a lease too late',
    jobTask({
      lease: { attempts: [attempt(1, 'i-a', 'interrupted'), attempt(2, 'i-b', 'lost'), attempt(3, 'i-c', 'done')] },
      events: [event(20_000, 2, 'lease-expired')],
    }),
    'i-b could not renew the lease for 6.0 s',
  ],
  'fits-real-notice': [
    'an upload outlasts a real notice',
    ownTask({ upload: { uploadMs: 115_000 } }),
    'a real node would have ended',
  ],
  'outputs-stored': [
    'the bucket lacks an output',
    ownTask({ task: { output: 'out', outputFiles: { files: 0, bytes: 0 } } }, OUTPUT),
    'but the bucket has 0',
  ],

  'answers-complete': ['an answer breaks off', answers({ result: 'interrupted', problem: 'reset' }), 'reset'],
  'answers-correct': ['a continued answer differs', answers({ result: 'wrong' }), 'wrong text'],
  'answers-flow': ['an answer stalls', answers({ silenceMs: 4_000 }), 'silent for 4.0 s'],
};
