/**
 * The entry point of the agent, which runs on every node. It starts in these phases:
 *
 * 1. Record the start, to detect a crash loop (terminate-self.ts).
 * 2. Read the instance's identity from the instance metadata service (identity.ts).
 * 3. Wait until the boot script has downloaded the images and files (prepared.ts).
 * 4. Read the spec and the gossip keys, open the sockets, and run the controller until the node terminates (node.ts).
 *
 * A step that depends on AWS is retried until it succeeds. The exit code is 0 after a clean exit, 1 after a crash
 * (systemd then restarts the agent), 2 if the environment is invalid, and `POWER_OFF_EXIT_CODE` if the machine must
 * power off.
 */

import type { ClientConfig } from '@synkti/aws/client';
import { systemClock } from '@synkti/aws/clock';
import { createCloud } from '@synkti/aws/cloud';
import { readInstanceTags } from '@synkti/aws/ec2';
import { pause } from '@synkti/aws/pause';
import { VERSION } from '@synkti/aws/version';
import { TAG } from '@synkti/core/cloud/tags';
import { SIGNALS } from '@synkti/core/interruption/signals';
import { POWER_OFF_EXIT_CODE } from '@synkti/core/node/port';
import { crashedLine } from '@synkti/core/text/boot-report';
import { messageOf } from '@synkti/core/text/error-message';
import { MIB, MINUTE_MS } from '@synkti/core/units';
import { createLog, type Log, logBrokenInvariants } from './base/log.ts';
import { nodeMask } from './base/node-mask.ts';
import { retryStartupStep } from './base/retry.ts';
import { type Config, readConfig } from './machine/config.ts';
import { pathWithCuda } from './machine/cuda.ts';
import { readIdentity, withInstanceTags } from './metadata/identity.ts';
import { imdsCredentials } from './metadata/imds-credentials.ts';
import { servePages } from './monitoring/http-server.ts';
import { createPages } from './monitoring/pages.ts';
import { startNode } from './start/node.ts';
import { waitUntilPrepared } from './start/prepared.ts';
import { type Agent, createRuntime, type Runtime } from './start/runtime.ts';
import { recordStart, terminateSelf } from './start/terminate-self.ts';
import { withDeadline } from './tasks/bucket/requests.ts';

/** In a crash loop, the agent terminates its instance without a drain if the controller has not started by then. */
const CRASH_LOOP_START_TIMEOUT_MS = MINUTE_MS;
const TAG_TIMEOUT_MS = 5_000;
/** How long the sockets stay open after the controller exits, so that its last datagrams are sent. */
const FLUSH_MS = 50;
/** Without a forced collection at this interval, an idle agent grows by about 3 MiB in 25 minutes. */
const GC_INTERVAL_MS = 2 * MINUTE_MS;
/** An agent with a larger heap is busy. V8 then collects garbage by itself, and with shorter pauses. */
const IDLE_HEAP_BYTES = 32 * MIB;

async function main(config: Config, log: Log): Promise<void> {
  const clock = systemClock();
  const { assessment, problem } = recordStart(config.stateDir, clock().wallMs);
  if (problem !== null) log.write('warn', 'state-not-saved', { problem });
  log.write('info', 'agent-started', { version: VERSION, starts: assessment });

  const stop = abortOnStopSignal(log);
  const runtime = createRuntime(config, log, clock);
  startPageServer(runtime);

  const agent = await identifyInstance(runtime, stop);
  // The agent was stopped before it knew its instance, so it cannot terminate it.
  if (agent === null) return runtime.exit(0);
  if (assessment === 'unrecoverable') return terminateWithoutDrain(agent, 'crash-loop');

  const isPrepared = await waitForBootScript(agent, stop);
  if (!isPrepared) return terminateWithoutDrain(agent, 'signal');

  return runController(agent, stop, assessment === 'crash-loop');
}

/** Returns a signal that aborts at the first SIGTERM or SIGINT. */
function abortOnStopSignal(log: Log): AbortSignal {
  const stop = new AbortController();
  for (const signal of ['SIGTERM', 'SIGINT'] as const) {
    process.on(signal, () => {
      if (stop.signal.aborted) return;
      log.write('info', 'signal', { signal });
      stop.abort();
    });
  }
  return stop.signal;
}

/** Serves the status pages. If another process uses the port, the agent runs without them. */
function startPageServer({ config, log, status, closers }: Runtime): void {
  const { host, port } = config.http;
  servePages(host, port, createPages(status)).then(
    (server) => closers.push(() => server.close()),
    (error: unknown) =>
      log.write('warn', 'pages-unavailable', { problem: `Cannot listen on ${host}:${port}: ${messageOf(error)}` }),
  );
}

/** Reads the instance's identity, and creates the AWS clients for its Region. Returns null if `stop` aborts first. */
async function identifyInstance(runtime: Runtime, stop: AbortSignal): Promise<Agent | null> {
  const { config, log, clock, imds, closers } = runtime;
  const metadata = withInstanceTags(imds, (id, region) => readInstanceTags(clientConfig(runtime, region), id));
  const retryOptions = { log, rng: clock().rng, signal: stop };
  const identity = await retryStartupStep('identity', () => readIdentity(metadata), retryOptions);
  if (identity === null) return null;
  const { slot, generation } = identity.slotLaunch;
  log.addFields({ node: identity.instanceId, slot, generation });

  const client = clientConfig(runtime, identity.region);
  const cloud = createCloud(client, config.interruptionFunction, config.deregistrationDelayMs);
  closers.push(() => cloud.close());
  return { ...runtime, identity, client, cloud };
}

/** AWS clients use the instance's Region and role, unless the environment overrides them. */
function clientConfig({ config, clock, imds }: Runtime, instanceRegion: string): ClientConfig {
  const { region, credentials } = config;
  return {
    region: region ?? instanceRegion,
    credentials: credentials === null ? imdsCredentials(imds, () => clock().wallMs) : async () => credentials,
  };
}

/** Waits for the boot script, and reports its progress in an instance tag. Returns false if `stop` aborts first. */
function waitForBootScript({ config, clock, status, identity, cloud }: Agent, stop: AbortSignal): Promise<boolean> {
  status.startingStep = 'preparing';
  const { instanceId } = identity;
  const writeStateTag = async (value: string): Promise<boolean> =>
    (await cloud.call({ op: 'tagNode', instanceId, tags: { [TAG.state]: value } }, TAG_TIMEOUT_MS)).ok;
  return waitUntilPrepared({ markerFile: config.preparedFile, clock, signal: stop, report: writeStateTag });
}

/**
 * Starts the controller, which from then on decides when the agent exits. A stop signal or a crash loop is passed on to
 * the controller, so that it drains the node first.
 */
async function runController(agent: Agent, stop: AbortSignal, isCrashLooping: boolean): Promise<void> {
  const onExit = (powersOff: boolean): void =>
    void pause(FLUSH_MS, agent.shutdown).then(() => agent.exit(powersOff ? POWER_OFF_EXIT_CODE : 0));
  const start = (signal: AbortSignal) => startNode(agent, onExit, signal);
  const host = await (isCrashLooping ? withDeadline(CRASH_LOOP_START_TIMEOUT_MS, stop, start) : start(stop));
  if (host === null) return terminateWithoutDrain(agent, stop.aborted ? 'signal' : 'crash-loop');

  host.push({ type: 'tick' });
  const stopNode = (): void => host.push({ type: 'stop', reason: 'signal' });
  if (stop.aborted) return stopNode();
  stop.addEventListener('abort', stopNode);
  if (isCrashLooping) host.push({ type: 'stop', reason: 'crash-loop' });
}

/**
 * Terminates the instance and exits, when there is no controller that could drain the node. The instance is left alone
 * if it is configured to be kept, or if EC2 is about to reclaim it anyway.
 */
async function terminateWithoutDrain(agent: Agent, reason: 'signal' | 'crash-loop'): Promise<void> {
  const { config, log, imds, identity, cloud, shutdown, exit } = agent;
  const notice = await imds.get(`meta-data/${SIGNALS.interruption.imdsPath}`);
  const interrupted = notice.status === 200;
  if (config.keepInstance || interrupted) {
    log.write('info', 'instance-kept', { reason, interrupted });
    return exit(0);
  }
  log.write('warn', 'instance-terminated', { reason });
  const problem = await terminateSelf(identity.instanceId, cloud.call, (ms) => pause(ms, shutdown));
  if (problem === null) return exit(0);
  log.write('error', 'instance-not-terminated', { problem });
  return exit(POWER_OFF_EXIT_CODE);
}

function crash(log: Log, error: unknown): never {
  const stack = error instanceof Error ? (error.stack ?? error.message) : String(error);
  log.write('error', 'agent-crashed', { stack });
  process.stderr.write(crashedLine(nodeMask.hide(messageOf(error))));
  process.exit(1);
}

/** Sends crashes, broken invariants, and warnings to the log. Of these, only a crash ends the agent. */
function installErrorHandlers(log: Log): void {
  logBrokenInvariants(log);
  process.on('uncaughtException', (error) => crash(log, error));
  process.on('unhandledRejection', (error) => crash(log, error));
  // The default listener would print the warnings of Node.js and the SDK to standard error.
  process.removeAllListeners('warning');
  process.on('warning', ({ name, message }) => log.write('debug', 'node-warning', { name, message }));
  // A closed output must not end the agent.
  process.stdout.on('error', () => {});
  process.stderr.on('error', () => {});
}

/**
 * An idle agent produces too little garbage to trigger a collection, yet that garbage retains memory outside the heap.
 */
function collectGarbageWhileIdle(): void {
  setInterval(() => {
    if (process.memoryUsage().heapUsed < IDLE_HEAP_BYTES) globalThis.gc?.();
  }, GC_INTERVAL_MS).unref();
}

// Workloads inherit the environment, but the systemd unit (lib/node/user-data.ts) sets this variable only for the
// agent.
delete process.env.MALLOC_MMAP_THRESHOLD_;
if (process.env.PATH) process.env.PATH = pathWithCuda(process.env.PATH);
const parsedConfig = readConfig(process.env);
if (parsedConfig.ok) {
  const log = createLog(parsedConfig.value.logLevel);
  installErrorHandlers(log);
  collectGarbageWhileIdle();
  main(parsedConfig.value, log).catch((error: unknown) => crash(log, error));
} else {
  process.stderr.write(`synkti agent: ${parsedConfig.error}\n`);
  process.exitCode = 2;
}
