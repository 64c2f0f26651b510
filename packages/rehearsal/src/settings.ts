import { availableParallelism } from 'node:os';
import type { AwsBehavior } from '@synkti/aws/behavior';
import { makeFolder, readText, requireWritable, wrap } from '@synkti/client/terminal';
import { seededRng } from '@synkti/core/rng';
import { runsOnlyTasks } from '@synkti/core/spec/spec';
import { countText } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { showDuration } from '@synkti/core/text/values';
import type { ContainerEngine, FaultInput } from '@synkti/emulator';
import { dailyLoad, type Load, loadFrom, NO_PART, NUMBERS, spikeLoad } from '@synkti/user-files';
import type { BootSettings } from './boot/node.ts';
import type { Bundles } from './bundles.ts';
import type { Readiness } from './checks/recorder.ts';
import { type Flags, firstGiven, readFlag } from './flags.ts';
import { type JobSettings, readJob } from './job/job-settings.ts';
import { type LlmSettings, readLlm } from './llm/settings.ts';
import { type Location, locationOf } from './pools.ts';
import { checkComparable } from './report/compare.ts';
import { nodesFor, readSameResult, type SameResultSettings } from './same-result/settings.ts';
import { readAwsSettings, withMeasured } from './scenario/aws-report.ts';
import {
  DEPLOYMENT,
  estimateMs,
  interruptionsDuring,
  llmPlan,
  marketPlan,
  stackPlan,
  tasksPlan,
} from './scenario/default-plans.ts';
import { readFaults } from './scenario/faults.ts';
import { inOrder, type Scenario } from './scenario/plan.ts';
import { readScript } from './scenario/script.ts';
import { checkTogether, defaultFromMs, parseTrace, type Trace, tracePlan } from './scenario/trace.ts';
import { findEngine, prepareImages } from './service/docker.ts';
import { notPassedText, readEnvironment, variablesNotPassed } from './service/environment.ts';
import { sourcesIn } from './service/sources.ts';
import {
  checkIsolation,
  checkPortFree,
  readWorkload,
  type WorkloadFlags,
  type WorkloadSettings,
} from './service/workload.ts';
import { pacedLeaseMs } from './stack/adapt-spec.ts';
import { readStack, type StackSettings, tasksWith } from './stack/settings.ts';
import { readTasks, type TaskSettings } from './tasks/settings.ts';
import { type Timings, timings, withGossipFor } from './timings.ts';

/** Processor time that a node can need until it serves, with its share of the functions and the emulator. */
const NODE_START_MS = 5_000;

/** Workload of the nodes unless the user sets another. */
type ExamplePrograms = Pick<Bundles, 'exampleService' | 'exampleTask' | 'exampleEngine' | 'isolate'>;

/** Validated settings of a rehearsal. */
export interface Settings {
  readonly nodes: number;
  readonly rate: number;
  /** Requests per second in each second. Null: always `rate`. */
  readonly load: Load | null;
  readonly seed: string;
  readonly location: Location;
  readonly timings: Timings;
  readonly scenario: Scenario;
  readonly workload: WorkloadSettings;
  readonly engine: ContainerEngine | undefined;
  /** Boots real machines. Null: the agents run on this one. */
  readonly boot: BootSettings | null;
  readonly faults: FaultInput;
  readonly behavior: Partial<AwsBehavior>;
  readonly endpointPort: number;
  /** Address of another emulator, for services that this one lacks. */
  readonly otherServices: URL | null;
  readonly keep: boolean;
  readonly keepLogs: string | null;
  /** Where tasks see their folders, if that must be the same in several runs. */
  readonly mountPoints?: string;
  readonly json: string | null;
  /** A page shows the cluster. The user acts on it and decides when to stop. */
  readonly ui: boolean;
  /** The user's stack. Null: the example cluster. */
  readonly stack: StackSettings | null;
  /** Null: no tasks. */
  readonly tasks: TaskSettings | null;
  /** Null: no language model. */
  readonly llm: LlmSettings | null;
  /** True if a workload serves requests, so that the rehearsal sends some. */
  readonly serves: boolean;
  readonly readiness: Readiness;
  /** True if a second run follows, for `--compare`. */
  readonly compares: boolean;
  /** True in that second run. */
  readonly ignoresNotices: boolean;
  /** Null: the rehearsal does not compare the results of tasks. */
  readonly sameResult: SameResultSettings | null;
  /** True if the stack is deleted at the end, to check what remains. That takes time, so it is only for the user's stack. */
  readonly checksDeletion: boolean;
  /** The variables of the user's shell that the service does not receive, in a sentence. Null: there are none. */
  readonly notPassed: string | null;
  /** Null: the user has no job. */
  readonly job: JobSettings | null;
}

/** Time to watch the cluster if the scenario has no actions. */
const QUIET_MS = 10_000;
/** Answers in progress get 100 s of a notice of 120 s. */
const ANSWER_SHARE = 100 / 120;

/**
 * @param programs paths of the example bundles
 * @param report prints one line before a slow step
 * @param boot machines for the nodes. Null: the agents run on this one.
 * @throws UserError
 */
export async function readSettings(
  flags: Flags,
  programs: ExamplePrograms,
  report: (text: string) => void = () => {},
  boot: BootSettings | null = null,
): Promise<Settings> {
  if (flags.isolate === true) checkIsolation();
  const sameResult = readSameResult(flags);
  const service = {
    port: readFlag(flags, 'port'),
    path: readFlag(flags, 'path'),
    environment: readEnvironment(flags, process.env, report),
    isolate: flags.isolate === true ? programs.isolate : null,
  };
  const stack = await readStack(flags, { ...service, exampleService: programs.exampleService }, report);
  try {
    const settings = { ...settingsWith(stack, flags, programs, service, boot, report), sameResult };
    if (settings.compares) checkComparable(flags, settings.scenario);
    if (settings.json !== null) requireWritable(settings.json, '--json');
    if (settings.keepLogs !== null) makeFolder(settings.keepLogs, '--keep-logs');
    if (stack?.docker === true && settings.serves) await checkPortFree(settings.workload.port);
    for (const port of stack?.privatePorts ?? []) await checkPortFree(port);
    const images = [...(stack?.images ?? []), ...(settings.tasks?.images ?? [])];
    if (images.length > 0) prepareImages(images, report, stack?.assetsDir);
    // Other programs get their variables from the template.
    if (firstGiven(flags, ['workload', 'stub']) === undefined) return settings;
    const sources = [...sourcesIn(process.cwd())].map(({ text }) => text).join('\n');
    const names = variablesNotPassed(process.env, service.environment, sources);
    // The other names matter only if the service does not start.
    const words = new Set(sources.match(/\w+/g));
    const used = notPassedText(names.filter((name) => flags.verbose === true || words.has(name)));
    if (used !== null) report(wrap(used, 80).join('\n'));
    return { ...settings, notPassed: notPassedText(names) };
  } catch (error) {
    stack?.remove();
    throw error;
  }
}

/** The settings of the second run of `--compare`: EC2 takes the same nodes at the same times, but nothing learns of it before. */
export const ignoringNotices = (settings: Settings): Settings => ({
  ...settings,
  ignoresNotices: true,
  checksDeletion: false,
  keepLogs: null,
  scenario: { ...settings.scenario, acts: settings.scenario.acts.filter(({ act }) => act.type !== 'rebalance') },
});

function settingsWith(
  stack: StackSettings | null,
  flags: Flags,
  programs: ExamplePrograms,
  service: Pick<WorkloadFlags, 'port' | 'path' | 'environment' | 'isolate'>,
  boot: BootSettings | null,
  report: (text: string) => void,
): Omit<Settings, 'sameResult'> {
  const givenNodes = stack?.cluster.desired ?? readFlag(flags, 'nodes');
  const rate = readFlag(flags, 'rate');
  const seed = flags.seed ?? String(Math.floor(Math.random() * 1_000_000));
  if (!/^[\w.-]{1,40}$/.test(seed)) {
    throw new UserError(`Invalid --seed "${seed}". Use 1 to 40 letters, digits, dots, hyphens, and underscores.`);
  }
  const tasks = readTasks(tasksWith(stack, flags), seed, programs.exampleTask, stack, flags.docker === true);
  const fitsTasks = flags.sameResult === true && tasks !== null && stack === null && flags.nodes === undefined;
  const nodes = fitsTasks ? nodesFor(tasks, givenNodes) : givenNodes;
  const llm = readLlm(flags, { '--workload': flags.workload, 'a stack': stack, tasks });
  const realTime = flags.realTime === true;
  const aws = readAwsSettings(flags.awsBehavior ?? []);
  const noticeMs = readFlag(flags, 'notice') ?? null;
  const usual = withMeasured(
    timings(realTime, noticeMs, stack !== null, tasks !== null && stack?.upgrade === undefined),
    aws.measured,
  );
  const times = {
    ...withGossipFor(tasks === null ? 0 : Math.min(tasks.count, nodes * tasks.perNode), usual),
    waitsForCrashes: flags.wait !== undefined || stack !== null,
    startMs: readFlag(flags, 'wait') ?? Math.max(usual.startMs, (nodes * NODE_START_MS) / availableParallelism()),
    ...(llm === null ? {} : { deregistrationDelayMs: ANSWER_SHARE * usual.noticeMs }),
  };
  const traces = readTraces(flags);
  const location = stack?.location ?? locationOf(traces);
  const load = flags.load === undefined ? null : readLoad(flags.load, rate, seed, report);
  const serves = stack?.serves ?? (tasks === null || flags.workload !== undefined);
  const settings = {
    nodes,
    rate: load === null ? rate : Math.ceil(Math.max(1, ...load)),
    seed,
    location,
    timings: times,
    load,
    stack,
    tasks,
    llm,
  };
  return {
    ...settings,
    scenario: readScenario(flags, traces, settings),
    workload:
      stack?.workload ??
      readWorkload(
        { ...service, workload: flags.workload, health: readFlag(flags, 'health') },
        llm === null ? [programs.exampleService] : [programs.exampleEngine, ...(llm.llama ?? [])],
      ),
    engine: findEngine(),
    boot,
    faults: readFaults(flags, location, times.describeLagMs),
    behavior: aws.behavior,
    endpointPort: readFlag(flags, 'endpointPort'),
    otherServices: flags.otherServices === undefined ? null : readOtherServices(flags.otherServices),
    keep: flags.keep === true,
    ui: flags.ui === true,
    keepLogs: flags.keepLogs ?? null,
    json: flags.json ?? null,
    serves,
    readiness: serves ? 'target' : stack?.hasWorkers === true ? 'tag' : 'tasks',
    compares: flags.compare === true,
    ignoresNotices: false,
    checksDeletion: stack !== null,
    notPassed: null,
    job: readJob(flags, service.environment),
  };
}

/** @throws UserError */
function readLoad(text: string, rate: number, seed: string, report: (text: string) => void): Load {
  if (text === 'spike') return spikeLoad(rate, SPIKE);
  // One second has the load of six minutes.
  if (text === 'daily') return dailyLoad(rate, seed, 2).filter((_, second) => second % 360 === 0);
  return loadFrom(readText(text, '--load', NUMBERS), text, report);
}

const SPIKE = { beforeS: 15, lengthS: 60, afterS: 45 };

function readOtherServices(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url === null || !/^https?:$/.test(url.protocol)) {
    throw new UserError(
      `Invalid --other-services "${text}". Use the address of an emulator, for example http://localhost:4566.`,
    );
  }
  if (/(^|\.)(amazonaws\.com(\.cn)?|api\.aws)$/.test(url.hostname)) {
    throw new UserError('--other-services must be an emulator. A rehearsal never calls AWS.');
  }
  return url;
}

function readTraces(flags: Flags): Trace[] {
  const traces = (flags.trace ?? []).map((file) => parseTrace(file, readText(file, '--trace', NO_PART)));
  if (traces.length > 6) throw new UserError(`Cannot use ${traces.length} traces. Use at most 6, one per zone.`);
  checkTogether(traces);
  const lonely = firstGiven(flags, ['from', 'for', 'speed']);
  if (traces.length === 0 && lonely !== undefined) {
    throw new UserError(`--${lonely} needs --trace FILE.`);
  }
  return traces;
}

type ScenarioSettings = 'nodes' | 'seed' | 'location' | 'timings' | 'stack' | 'tasks' | 'llm' | 'load';

function readScenario(flags: Flags, traces: readonly Trace[], settings: Pick<Settings, ScenarioSettings>): Scenario {
  const { nodes, seed, location, timings, stack, tasks, llm, load } = settings;
  const announced = flags.noNotice !== true;
  if (tasks === null && flags.pause !== undefined) {
    throw new UserError('--pause needs tasks. Add --tasks 200 or --task-file FILE.');
  }
  // A rehearsal with tasks ends when all tasks have ended.
  const quietMs = tasks === null ? QUIET_MS : 0;
  // A cluster that scales can have more slots later, so a script may name any slot up to its maximum.
  const script = readScript(flags, { ...location, nodes: stack?.cluster.max ?? nodes, announced });
  if (nodes === 0 && tasks === null && flags.run === undefined && flags.keep !== true && stack?.upgrade === undefined) {
    throw new UserError(
      'The cluster starts without nodes, so nothing would be tested. Send it work with --run "python job.py", or set capacity.desired.',
    );
  }
  // No faults are planned here, because their moments follow from the undisturbed run: see same-result/moments.ts.
  if (flags.sameResult === true) return { title: 'same result', acts: script, atStart: [], lengthMs: 0 };
  if (traces.length > 0) {
    const speed = readFlag(flags, 'speed');
    const forMs = readFlag(flags, 'for');
    const fromMs = readFlag(flags, 'from') ?? defaultFromMs(traces, speed);
    const nodesPerZone = Math.ceil(nodes / location.zones.length);
    const plan = tracePlan(traces, { fromMs, forMs, speed }, nodesPerZone, announced);
    const names = traces.map((trace) => trace.zone).join(', ');
    const start = `${(fromMs / 3_600_000).toFixed(2)} h`;
    const title = `trace of ${names}: ${showDuration(forMs)} from ${start}, at ${speed} times the speed`;
    const lengthMs = tasks === null ? plan.lengthMs : 0;
    return { ...plan, title, acts: inOrder([...plan.acts, ...script]), lengthMs };
  }
  if (load !== null) {
    return { title: `load of ${load.length} s`, acts: script, atStart: [], lengthMs: 1_000 * load.length };
  }
  if (stack?.upgrade !== undefined) {
    const others = script.length > 0 ? script : interruptionsDuring(nodes, announced, seededRng(`${seed}:upgrade`));
    const acts = inOrder([DEPLOYMENT, ...others]);
    const title = `deployment of stack ${stack.name} over its former version`;
    return { title, acts, atStart: [], lengthMs: 0 };
  }
  if (script.length > 0) return { title: 'script', acts: script, atStart: [], lengthMs: quietMs };
  const hasOnlyQueue = stack != null && runsOnlyTasks(stack.cluster);
  const hasNoWork = hasOnlyQueue && tasks === null && flags.run === undefined;
  if (flags.keep === true && (flags.ui === true || hasNoWork)) {
    return { title: 'your own scenario', acts: [], atStart: [], lengthMs: 0 };
  }
  if (llm !== null) {
    return { title: 'answers of a language model', acts: llmPlan(nodes, announced), atStart: [], lengthMs: QUIET_MS };
  }
  if (tasks !== null) {
    const forMs = estimateMs(tasks.count, tasks.perNode * nodes, tasks.lengthMs, tasks.chainMs);
    const rng = seededRng(`${seed}:tasks`);
    const acts = tasksPlan(nodes, timings.noticeMs, announced, pacedLeaseMs(tasks.leaseMs, timings.pace), forMs, rng);
    return { title: `${countText(tasks.count, 'task')} with interruptions`, acts, atStart: [], lengthMs: 0 };
  }
  if (stack !== null) {
    const acts = stackPlan(nodes, announced, seededRng(`${seed}:stack`));
    return { title: `stack ${stack.name}`, acts, atStart: [], lengthMs: 0 };
  }
  const acts = marketPlan(nodes, timings.noticeMs, announced, seededRng(`${seed}:market`));
  return { title: 'random interruptions', acts, atStart: [], lengthMs: QUIET_MS };
}
