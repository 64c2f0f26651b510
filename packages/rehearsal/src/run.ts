import { availableParallelism, loadavg } from 'node:os';
import { basename } from 'node:path';
import type { Traffic } from '@synkti/client/checks';
import { balancesZones } from '@synkti/core/slots/pools';
import { messageOf } from '@synkti/core/text/error-message';
import { countText } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { SECOND_MS } from '@synkti/core/units';
import { isReady, servingSlots } from './answers.ts';
import type { RehearsalTimeline } from './checks/checks.ts';
import { brokenInvariantText, readBrokenInvariants } from './checks/invariants.ts';
import { KeepAliveWatch } from './checks/keep-alive.ts';
import { LagWatch } from './checks/lag-watch.ts';
import { withWorkloadDigests } from './checks/recorder.ts';
import { workloadFacts } from './checks/stops.ts';
import { Job } from './job/job.ts';
import { followNodes } from './job/job-nodes.ts';
import { jobVariables } from './job/job-settings.ts';
import { describeAnswer } from './llm/facts.ts';
import { type LlmTraffic, startAnswers, startRelay } from './llm/traffic.ts';
import { watchStarts } from './node/failed-start.ts';
import type { RunFigures } from './report/figures.ts';
import { openSession, READY_TEXT, type RunOptions, type Session } from './report/session.ts';
import { leftoversOf, UsageWatch } from './report/usage.ts';
import type { PlannedAction } from './scenario/plan.ts';
import type { Player } from './scenario/player.ts';
import { FixedPortWatch } from './service/fixed-port.ts';
import {
  lastLog,
  readExits,
  readStops,
  type ServiceState,
  serviceState,
  watchForMissingPage,
} from './service/service-log.ts';
import { startTraffic } from './service/traffic.ts';
import type { Settings } from './settings.ts';
import { denialsOf, deployStack, extraMs, followRollout, isStopped, settled, upToEnd } from './stack/deploy.ts';
import { trafficTarget } from './stack/entry-point.ts';
import type { StackRun } from './stack/stack-run.ts';
import { criuAdvice } from './tasks/criu.ts';
import { watchJobTasks } from './tasks/own/job-tasks.ts';
import { TaskRun } from './tasks/task-run.ts';
import { isHurried, isShortened, limitsOf, REQUEST_TIMEOUT_MS, SLOW_MS } from './timings.ts';

/** Result of a run. */
export type RunEnd =
  | { readonly type: 'played'; readonly timeline: RehearsalTimeline; readonly figures: RunFigures }
  /** The deployment of the stack failed. */
  | { readonly type: 'not-deployed'; readonly problem: string; readonly logs: readonly string[] }
  /** The cluster did not become healthy. */
  | {
      readonly type: 'never-healthy';
      readonly healthy: number;
      readonly afterMs: number;
      /** The service on the unhealthy nodes. */
      readonly service: ServiceState;
      readonly logs: readonly string[];
      /** The same without the agent's log. */
      readonly briefLogs: readonly string[];
    }
  /** The user pressed Ctrl-C. */
  | { readonly type: 'stopped' };

/** The traffic continues for this time after the cluster has recovered. */
const CALM_MS = 2_000;
/** How long a run waits after the last task for the queue to empty and for suspended nodes to resume. */
const ARCHIVE_MS = 30_000;
const MAX_TROUBLES = 5;
/** The start is given up after this many exits per node. With the pauses between them, they take about 8 s. */
const HOPELESS_EXITS = 5;

const POLL_MS = 100;

/** Runs one rehearsal, from the start of the emulator to the cleanup. Rejects when the rehearsal itself fails. */
export async function run(options: RunOptions): Promise<RunEnd> {
  const closers: (() => unknown)[] = options.keepsStack ? [] : [() => options.settings.stack?.remove()];
  try {
    const session = await openSession(options, (close) => closers.push(close));
    const end = await unlessNodeFails(session);
    return options.signal.aborted && end.type !== 'played' ? { type: 'stopped' } : end;
  } finally {
    for (const close of closers.reverse()) await close();
  }
}

/** Ends the rehearsal as soon as a node cannot start on this machine. @throws Error with the reason */
async function unlessNodeFails(session: Session): Promise<RunEnd> {
  const failed = watchStarts(session);
  return rehearse({ ...session, signal: AbortSignal.any([session.signal, failed]) }).finally(() =>
    failed.throwIfAborted(),
  );
}

async function rehearse(session: Session): Promise<RunEnd> {
  const { settings, cloud, stack, recorder, player, display, signal, atEnd } = session;
  let deployed: StackRun;
  try {
    deployed = await deployStack({ cloud, settings, stack, recorder, report: display.note }, signal);
  } catch (error) {
    if (error instanceof UserError && !signal.aborted) throw error;
    return {
      type: 'not-deployed',
      problem: messageOf(error),
      logs: [...invariantLines(cloud.runDir), ...denialsOf(recorder)],
    };
  }
  atEnd(() => deployed.close());
  // With a page, the user already has the commands for `cdk deploy`. An upgrade first deploys a version of its own.
  if (settings.keep && settings.ui && stack.upgrade === undefined) deployed.handOver(cloud);
  display.stack = deployed;
  player.host = hostOf(session, deployed);
  const entryPoint = stack.serves ? await deployed.entryPoint() : null;
  const target = entryPoint === null ? null : trafficTarget(entryPoint, settings.workload.requestPath);
  const tasks = settings.tasks === null ? null : watchTasks(session, settings.tasks, deployed);
  // The faults of `--same-result` start with the scenario, so a task that starts earlier could end before them.
  if (settings.sameResult === null) await tasks?.submit(signal);
  const unhealthy = await untilReady(session);
  if (unhealthy !== null) return unhealthy;
  const [criuProblem] = settings.tasks?.suspend == null ? [] : session.criuProblems;
  if (criuProblem !== undefined) throw new UserError(`${criuProblem}. ${criuAdvice(settings.boot !== null)}`);
  if (settings.sameResult !== null) await tasks?.submit(signal);
  display.start();
  const keepAlive =
    settings.workload.isOwn && target !== null
      ? new KeepAliveWatch(basename(cloud.runDir), settings.workload.healthPath)
      : null;
  atEnd(() => keepAlive?.stop());
  const answers = await startRequests(session, target);
  const usage = new UsageWatch(cloud);
  atEnd(() => usage.stop());
  const lag = new LagWatch(basename(cloud.runDir), settings.tasks?.isOwn === true || settings.job !== null);
  atEnd(() => lag.stop());
  const jobTaskFacts = watchJobTasks(session, deployed.spec);
  const job = startJob(session, deployed, target?.url ?? null);
  const onPlayed = tasks === null ? undefined : session.observe?.(session, tasks);
  await playScenario(session, deployed, tasks, job);
  if (signal.aborted) return { type: 'stopped' };

  if (answers !== null) display.note('waiting for the answers in progress');
  const traffic = (await display.traffic?.stop()) ?? null;
  const { startedMs, bornMs } = display;
  const recorded = withWorkloadDigests(recorder.events, cloud.instances());
  const events = [...recorded, ...readExits(cloud)].toSorted((a, b) => a.atMs - b.atMs);
  const { sizes } = session;
  // The former app can have other zones, or may not balance them.
  const isSpread = balancesZones(deployed.spec) && stack.upgrade === undefined;
  const whole: RehearsalTimeline = {
    desired: sizes.last?.desired ?? deployed.desired,
    ...(sizes.last === null ? {} : { removedSlots: sizes.last.removedSlots, sizes: sizes.records }),
    avoidedZones: [...recorder.avoidedZones],
    launches: recorder.launches,
    ...(isSpread ? { spread: { pools: deployed.spec.launch.pools, firstRefusalMs: recorder.firstRefusalMs } } : {}),
    startedMs,
    endedMs: Date.now(),
    events,
    traffic,
    serviceLog: lastLog(cloud, settings.workload.name).ofWorkload,
    hasTargets: stack.serves,
    hasWorkers: settings.readiness !== 'tasks',
    limits: limitsOf(settings.timings, settings.faults),
    leftovers: null,
    stack: await deployed.facts(),
    workloads: workloadFacts(readStops(cloud), deployed.spec, isHurried(settings.timings)),
    brokenInvariants: readBrokenInvariants(cloud.runDir),
    lag: lag.stop(),
    ...(job === null ? {} : { job: await job.stop() }),
    ...jobTaskFacts(events),
    ...(tasks === null ? {} : { tasks: tasks.facts(events, settings.location.pools, isOfCommand(settings)) }),
    ...(answers === null ? {} : { answers: answers.facts() }),
  };
  const figures: RunFigures = {
    seed: settings.seed,
    scenario: settings.scenario.title,
    nodes: settings.nodes,
    wallMs: Date.now() - bornMs,
    noticeMs: settings.timings.noticeMs,
    isShortened: isShortened(settings.timings),
    loadPerCore: Math.round((10 * (loadavg()[0] ?? 0)) / availableParallelism()) / 10,
    ...usage.stop(),
    calls: cloud.calls(),
    scaling: sizes.figures(events, startedMs, Date.now()),
    ...(keepAlive === null ? {} : { idleTimeoutMs: keepAlive.idleTimeoutMs }),
    troubles: [...recorder.troubles, ...(tasks?.problems ?? [])],
  };
  await onPlayed?.(whole);
  return cleanUp(session, deployed, upToEnd(whole, deployed), figures, target?.url ?? null);
}

/** The verdict on a command does not depend on how its cluster recovers, so its runs end with their task. */
const isOfCommand = ({ sameResult }: Settings): boolean => sameResult?.command !== undefined;

/** A run that ends early has no checks, so its logs name the broken invariants. */
const invariantLines = (runDir: string): string[] => readBrokenInvariants(runDir).map(brokenInvariantText);

function startJob({ settings, cloud, look, display, atEnd }: Session, stack: StackRun, url: string | null): Job | null {
  if (settings.job === null) return null;
  const nodes = followNodes(cloud, look);
  atEnd(nodes.stop);
  const origin = url === null ? null : new URL(url).origin;
  const variables = jobVariables({ cluster: stack.spec.cluster, url: origin, outputs: stack.outputs, ...nodes });
  const job = new Job(settings.job, { cloud, variables, report: display.note });
  atEnd(() => job.stop());
  return job;
}

/** Holds the cluster with `--keep`. Then deletes everything, and adds what remains to the result. */
async function cleanUp(
  { settings, cloud, display, hold }: Session,
  deployed: StackRun,
  timeline: RehearsalTimeline,
  figures: RunFigures,
  url: string | null,
): Promise<RunEnd> {
  display.freeze();
  if (settings.keep) {
    display.rest();
    deployed.handOver(cloud);
    await hold({ cloud, url, spec: deployed.spec, isDeleted: deployed.isDeleted }, timeline, figures);
  }
  if (settings.checksDeletion) {
    if (!deployed.isDeleted) display.note('>> deletion of the stack, to check what remains');
    await deployed.delete();
  }
  const stack = await deployed.facts();
  // Agents and functions have kept running since the timeline was recorded.
  const brokenInvariants = readBrokenInvariants(cloud.runDir);
  display.stop();
  await cloud.stop();
  const leftovers = await leftoversOf(cloud, settings.keepLogs !== null, settings.engine);
  const wallMs = settings.keep ? figures.wallMs : Date.now() - display.bornMs;
  return {
    type: 'played',
    timeline: { ...timeline, leftovers, stack, brokenInvariants },
    figures: { ...figures, wallMs },
  };
}

/** What actions of the scenario change in a deployed stack. */
function hostOf(session: Session, stack: StackRun): NonNullable<Player['host']> {
  const { settings, player, display } = session;
  return {
    stack,
    noticeMs: settings.timings.noticeMs,
    endTraffic: async () => display.traffic?.stop(),
    deployApp: (app) =>
      stack.deployApp(app, async () => {
        const rollout = await followRollout({ ...session, run: stack });
        if (app === 'current' && session.stack.upgrade?.rollsBack === true)
          player.play({ type: 'deploy', app: 'former' });
        return rollout;
      }),
  };
}

function watchTasks(session: Session, settings: NonNullable<Settings['tasks']>, stack: StackRun): TaskRun {
  const { cloud, player, display, listeners, atEnd } = session;
  const { noticeMs } = session.settings.timings;
  const limitsUploads = session.settings.faults.uploads?.bytesPerSecond != null;
  const tasks = new TaskRun({ settings, cloud, noticeMs, limitsUploads, report: display.note }, stack.spec);
  atEnd(() => tasks.stop());
  listeners.push((event) => tasks.observe(event));
  player.pause = (row, lastsMs) => tasks.pause(row, lastsMs);
  display.tasks = tasks;
  return tasks;
}

/** Returns null when all nodes are healthy. @throws UserError for a service with a fixed port */
async function untilReady({ settings, cloud, recorder, display, look, signal }: Session): Promise<RunEnd | null> {
  const { startMs, waitsForCrashes } = settings.timings;
  const sinceMs = Date.now();
  const lacksPage = watchForMissingPage();
  let checkedMs = 0;
  let hasFailed = false;
  let hasNamedPage = false;
  // This reads the logs of all nodes, so it does not run in each poll.
  const isHopeless = (): boolean => {
    if (hasFailed || Date.now() - checkedMs < SECOND_MS) return hasFailed;
    checkedMs = Date.now();
    if (servingSlots(look()) > 0) return false;
    const service = serviceState(cloud);
    // The wait goes on, because some servers add their pages late.
    if (!hasNamedPage && lacksPage(service, checkedMs)) {
      hasNamedPage = true;
      display.note(
        `GET ${settings.workload.healthPath} keeps returning 404. If the server has no such page, press Ctrl-C, and set healthCheck.path or --health.`,
      );
    }
    hasFailed = waitsForCrashes === false && service.exits >= HOPELESS_EXITS * settings.nodes;
    return hasFailed;
  };
  const ports =
    settings.workload.isOwn && settings.workload.port > 0 ? new FixedPortWatch(cloud, settings.workload) : null;
  // The task of a command needs only one node that polls, which it does before it is tagged as ready.
  const canStart = (): boolean =>
    settings.sameResult?.command ? recorder.events.some(({ type }) => type === 'target') : isReady(look());
  const isOver = await until(() => canStart() || ports?.problem != null || isHopeless(), startMs, signal);
  ports?.stop();
  if (isOver && ports?.problem == null && !isHopeless()) return null;
  if (signal.aborted) return { type: 'stopped' };
  const problem = ports?.explain() ?? null;
  if (problem !== null) throw new UserError(problem);
  const troubles = recorder.troubles.slice(0, MAX_TROUBLES);
  const { ofWorkload, ofAgent } = lastLog(cloud, settings.workload.name);
  const briefLogs = [...invariantLines(cloud.runDir), ...denialsOf(recorder), ...troubles, ...ofWorkload];
  const healthy = servingSlots(look());
  return {
    type: 'never-healthy',
    healthy,
    afterMs: Math.min(startMs, Date.now() - sinceMs),
    service: serviceState(cloud),
    logs: [...briefLogs, ...ofAgent],
    briefLogs,
  };
}

/** Starts the requests. Returns the answers of a language model, if the rehearsal has one. */
async function startRequests(
  { settings, bundles, cloud, display, atEnd }: Session,
  target: ReturnType<typeof trafficTarget> | null,
): Promise<LlmTraffic | null> {
  const { llm, load, rate, seed } = settings;
  const [one, several] = READY_TEXT[settings.readiness];
  const ready =
    ['the cluster starts without nodes', `the node ${one}`][settings.nodes] ?? `all ${settings.nodes} nodes ${several}`;
  if (target === null) {
    display.note(ready);
    return null;
  }
  if (llm === null) {
    display.note(
      `${ready}; ${load === null ? '' : 'up to '}${countText(rate, 'request/s goes', 'requests/s go')} to ${target.url}`,
    );
    const traffic = startTraffic({ ...target, rate, load, timeoutMs: REQUEST_TIMEOUT_MS, slowMs: SLOW_MS });
    atEnd(() => traffic.stop(false).catch(() => {}));
    display.traffic = traffic;
    return null;
  }
  const { origin } = new URL(target.url);
  const relay = llm.relay ? await startRelay(bundles.relay, origin, cloud.runDir) : null;
  atEnd(() => relay?.stop());
  const url = relay?.url ?? origin;
  display.note(`${ready}; ${countText(llm.streams, 'answer streams', 'answers stream')} from ${url}`);
  const answers = startAnswers({ ...llm, url, seed, onIncident: (fact) => display.note(describeAnswer(fact)) });
  atEnd(() => answers.cancel());
  const stop = async (): Promise<Traffic> => {
    const traffic = await answers.stop();
    await relay?.stop();
    return traffic;
  };
  display.traffic = { ...answers, stop };
  return answers;
}

/** Runs the actions of the scenario, and waits until the cluster has recovered. */
async function playScenario(session: Session, stack: StackRun, tasks: TaskRun | null, job: Job | null): Promise<void> {
  const { settings, look, player, display, signal, atEnd } = session;
  const { scenario, timings } = settings;
  const { page, startedMs } = display;
  atEnd(() => player.stop());
  // In a cluster that starts without nodes, an action on a slot would come before the node or its task.
  const waitsForTask = ({ act }: PlannedAction): boolean => settings.nodes === 0 && tasks !== null && 'slots' in act;
  player.start(scenario.acts.filter((one) => !waitsForTask(one)));
  if (tasks !== null && scenario.acts.some(waitsForTask)) {
    const hasBegun = (): boolean => tasks.counts.running > 0 || tasks.over || tasks.late || page?.endAsked === true;
    await until(hasBegun, Number.POSITIVE_INFINITY, signal);
    player.start(scenario.acts.filter(waitsForTask));
  }
  const isOver = (): boolean =>
    isStopped(stack) || (player.done && Date.now() - startedMs >= Math.max(scenario.lengthMs, 0));
  // When all tasks are done, the remaining actions have no effect.
  const isPlayed = (): boolean =>
    job?.isOver !== false &&
    (tasks === null ? isOver() : (tasks.over || tasks.late) && (session.stack.upgrade === undefined || isOver()));
  await until(() => page?.endAsked === true || isPlayed(), Number.POSITIVE_INFINITY, signal);
  // With a page, the user continues by hand and decides when to stop.
  if (page !== null && player.left === 0) page.waits();
  if (page !== null && settings.keep) stack.handOver(session.cloud);
  await until(() => page?.endAsked !== false, Number.POSITIVE_INFINITY, signal);
  if (player.left > 0 && !signal.aborted) {
    // A run with a page outlasts its time limit, so only the user can have ended it.
    const ending = page === null ? 'the time limit is reached' : 'the run was ended on the page';
    const why = isStopped(stack) ? 'the update has stopped' : tasks?.over === true ? 'all tasks have ended' : ending;
    display.note(`${why}: ${countText(player.left, 'action')} skipped`);
  }
  player.stop();
  await until(() => tasks === null || (isOfCommand(settings) ? !tasks.awaitsLog : tasks.settled), ARCHIVE_MS, signal);
  if (isOfCommand(settings)) return;
  const isSettled = (): boolean => !player.isInterrupting && settled(look, stack);
  const hasSettled = await until(isSettled, timings.noticeMs + timings.healMs + extraMs(stack, timings), signal);
  await until(() => false, CALM_MS, signal);
  // A node can start to move to another zone at any time, and the checks must not see half of a move.
  if (hasSettled) await until(isSettled, timings.healMs, signal);
}

/** Waits for a condition. Returns false after the time limit or when the user stops the run. */
async function until(condition: () => boolean, timeoutMs: number, signal: AbortSignal): Promise<boolean> {
  const giveUpAt = performance.now() + timeoutMs;
  while (!condition()) {
    if (signal.aborted || performance.now() >= giveUpAt) return false;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
  return !signal.aborted;
}
