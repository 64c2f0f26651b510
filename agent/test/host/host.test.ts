import type { NodeCall, Outcome } from '@synkti/core/cloud/calls';
import { invariant, onBrokenInvariant, throwOnBrokenInvariants } from '@synkti/core/invariant';
import { seededRng } from '@synkti/core/rng';
import { parseSpec } from '@synkti/core/spec/parse';
import type { Spec } from '@synkti/core/spec/spec';
import { monoMs, wallMs } from '@synkti/core/time';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createLog, logBrokenInvariants } from '../../base/log.ts';
import { NodeHost, type NodeHostOptions } from '../../host/host.ts';
import { type AgentStatus, createPages } from '../../monitoring/pages.ts';
import { createController } from '../../start/start.ts';
import { eventually } from '../wait.ts';

const TG = 'arn:aws:elasticloadbalancing:us-east-1:123456789012:targetgroup/test/0123456789abcdef';

const IDENTITY = {
  instanceId: 'i-0aaaaaaaaaaaaaaaa',
  instanceType: 'c7g.large',
  region: 'us-east-1',
  zone: 'us-east-1a',
  lifecycle: 'spot',
  privateIp: '127.0.0.1',
  cluster: 'test',
  clusterUid: 'e1',
  slotLaunch: { slot: 0, generation: 1, attempt: 0 },
  templateVersion: 1,
  templateDigest: null,
} as const;

function spec(): Spec {
  const parsed = parseSpec(
    JSON.stringify({
      format: 1,
      version: 1,
      cluster: 'test',
      clusterUid: 'e1',
      desired: 1,
      launch: {
        templateId: 'lt-0123456789abcdef0',
        templateVersion: 1,
        pools: [{ instanceType: 'c7g.large', zone: 'us-east-1a', subnetId: 'subnet-1' }],
        onDemandAfter: null,
      },
      workloads: [
        {
          name: 'web',
          kind: 'process',
          command: ['x'],
          port: 8080,
          environment: {},
          health: null,
          inFlightPath: null,
          targetGroupArns: [TG],
          stopTimeoutMs: 100,
        },
      ],
      policy: { keepServingMs: 10, drainMs: 2_000 },
      gossip: { preset: 'local', port: 7946, secretId: 'k' },
      bucket: 'synkti-test',
    }),
  );
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

/** Creates a host. The test provides its environment. */
function start(overrides: Partial<NodeHostOptions> = {}) {
  const clock = () => ({ nowMs: monoMs(performance.now()), wallMs: wallMs(Date.now()), rng: seededRng(1) });
  const lines: string[] = [];
  const calls: NodeCall[] = [];
  const acts: string[] = [];
  let exited = false;
  const log = createLog('debug', { write: (line) => lines.push(line) });
  const values: Partial<Record<NodeCall['op'], unknown>> = {
    findNodes: [],
    readSlotRecord: null,
    readTargetHealth: { state: 'healthy', reason: null, description: null },
    writeRelease: { etag: 'e' },
    writeSlotRecord: { etag: 'e' },
  };
  const host: NodeHost = new NodeHost({
    state: createController(IDENTITY, spec(), true, clock()),
    clock,
    cloud: {
      call: async (call) => {
        calls.push(call as never);
        if (call.op === 'launch')
          return { ok: true, value: { instanceIds: ['i-0bbbbbbbbbbbbbbbb'], errors: [] } } as Outcome as never;
        return { ok: true, value: values[call.op] ?? null } as Outcome as never;
      },
    },
    socket: { send: () => {}, exchange: async () => null, respond: () => {} },
    workloads: {
      start: (name) => {
        acts.push(`start ${name}`);
        host.push({ type: 'workload', name, status: { health: 'healthy', inFlight: 0 } });
      },
      stop: (name, timeoutMs) => {
        acts.push(`stop ${name} ${timeoutMs <= 100}`);
        host.push({ type: 'workload', name, status: { health: 'stopped', inFlight: 0 } });
      },
      restart: () => {},
      lastOutput: async () => '',
      setDraining: (isDraining) => {
        if (isDraining && acts.at(-1) !== 'isDraining') acts.push('isDraining');
      },
    },
    log,
    onExit: () => {
      exited = true;
    },
    ...overrides,
  });
  return { host, lines, calls, acts, log, exited: () => exited };
}

const ops = (calls: readonly NodeCall[]) => calls.map(({ op }) => op);

describe('host', () => {
  it('runs a node from its first read of EC2 to serving, and stops it', async () => {
    const { host, calls, acts, exited } = start();
    host.push({ type: 'tick' });
    await eventually(
      () => ops(calls),
      (seen) => seen.includes('registerTarget'),
    );
    expect(ops(calls)[0]).toBe('findNodes');
    expect(acts).toContain('start web');
    host.push({ type: 'stop', reason: 'signal' });
    const keepReporting = setInterval(() => {
      host.push({
        type: 'workload',
        name: 'web',
        status: { health: acts.some((a) => a.startsWith('stop')) ? 'stopped' : 'healthy', inFlight: 0 },
      });
    }, 50);
    await eventually(exited, (seen) => seen);
    clearInterval(keepReporting);
    expect(acts).toContain('stop web true');
    expect(acts).toContain('isDraining');
    // keepInstance: the node does not terminate.
    expect(ops(calls)).not.toContain('terminate');
    expect(ops(calls)).toContain('deregisterTarget');
    const saved = calls.find((call) => call.op === 'putObject' && call.key.startsWith('final-logs/'));
    expect(saved?.op === 'putObject' && saved.body).toMatch(/"code":"leaving"/);
  });

  it('continues after a failed action', async () => {
    const { host, lines } = start({
      workloads: {
        start: () => {
          throw new Error('boom');
        },
        stop: () => {},
        restart: () => {},
        lastOutput: async () => '',
        setDraining: () => {},
      },
    });
    host.push({ type: 'tick' });
    await eventually(
      () => host.counters.effectsFailed,
      (n) => n === 1,
    );
    expect(lines.join('')).toMatch(/"effect":"start-workload","why":"boom","code":"effect-failed"/);
    const { events } = host.counters;
    host.push({ type: 'tick' });
    expect(host.counters.events).toBe(events + 1);
    host.stop();
  });

  it('logs a broken invariant once, and keeps running', async () => {
    const statement = 'This statement is false in every step of the host.';
    const { host, lines, calls, log, exited } = start({ observe: () => invariant(false, statement) });
    throwOnBrokenInvariants(false);
    logBrokenInvariants(log);
    onTestFinished(() => {
      host.stop();
      throwOnBrokenInvariants();
      onBrokenInvariant(() => {});
    });
    host.push({ type: 'tick' });
    await eventually(
      () => ops(calls),
      (seen) => seen.includes('registerTarget'),
    );
    const reports = lines.map((line) => JSON.parse(line)).filter(({ code }) => code === 'invariant-broken');
    expect(reports).toMatchObject([{ level: 'error', statement }]);
    expect(exited()).toBe(false);
  });

  it('appears on the pages', async () => {
    const shown: AgentStatus = {
      version: '1',
      startingStep: 'spec',
      running: null,
      imds: { requests: 1, tokens: 1, refused: 0, failed: 0 },
    };
    const pages = createPages(shown);
    expect(pages.health()).toEqual({ ok: false, phase: 'starting', waitingFor: 'spec' });
    expect(pages.members()).toEqual({ starting: 'spec' });
    const { host, calls } = start();
    const gossip = {
      sent: 2,
      sentBytes: 0,
      received: 0,
      receivedBytes: 0,
      sendErrors: 0,
      exchangesBegun: 0,
      exchangesFailed: 0,
      exchangesAnswered: 0,
      notesAsked: 0,
      notesFailed: 0,
      notesReceived: 0,
      dropped: { forged: 3 },
    };
    shown.running = { host, gossip };
    host.push({ type: 'tick' });
    await eventually(
      () => ops(calls),
      (seen) => seen.includes('registerTarget'),
    );
    await eventually(
      () => pages.health(),
      ({ ok }) => ok,
    );
    expect(pages.health()).toMatchObject({ ok: true, phase: 'serving', workload: 'healthy' });
    expect(pages.slot()).toMatchObject({ id: IDENTITY.instanceId, targets: [{ arn: TG, state: 'registered' }] });
    expect(pages.incidents()).toEqual([]);
    const text = pages.metrics();
    expect(text).toMatch(/^# TYPE synkti_gossip_dropped_total counter$/m);
    expect(text).toMatch(/^synkti_gossip_dropped_total\{reason="forged"\} 3$/m);
    expect(text).toMatch(/^synkti_up 1$/m);
    expect(text).toMatch(/^synkti_phase\{phase="serving"\} 1$/m);
    expect(text).toMatch(/^synkti_cloud_calls_total\{call="registerTarget ok"\} 1$/m);
    host.stop();
  });
});
