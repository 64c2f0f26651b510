import { type ClientRequest, request } from 'node:http';
import { connect, type Socket } from 'node:net';
import { failure, success } from '@synkti/core/result';
import { wallMs } from '@synkti/core/time';
import type { Candidate, CandidateSource } from '../balancer/pool.ts';
import type { Run } from '../run.ts';
import { type ElbModel, type Target, type TargetGroup, targetKey } from './model.ts';
import type { Elbv2Options } from './options.ts';
import { parseMatcher } from './settings.ts';
import {
  afterCheck,
  type CheckResult,
  deregister,
  isGone,
  newTarget,
  routable,
  type TargetHealthState,
} from './target.ts';

/** Time between the registration and the first health check, in AWS's seconds. AWS does not document its value. */
const REGISTRATION_SECONDS = 0.5;

/** The parts of a run that load balancers use. */
export type ElbRun = Pick<Run, 'region' | 'accountId' | 'model' | 'addresses' | 'network' | 'report'>;

/** Runs the health checks and deregistration delays of one target group, and lists the targets for requests. */
export class GroupRuntime implements CandidateSource {
  readonly #group: TargetGroup;
  readonly #model: ElbModel;
  readonly #run: ElbRun;
  readonly #options: Required<Elbv2Options>;
  readonly #onDrained: (key: string) => void;
  readonly #timers = new Map<string, NodeJS.Timeout>();
  readonly #abort = new AbortController();

  constructor(
    group: TargetGroup,
    model: ElbModel,
    run: ElbRun,
    options: Required<Elbv2Options>,
    onDrained: (key: string) => void,
  ) {
    this.#group = group;
    this.#model = model;
    this.#run = run;
    this.#options = options;
    this.#onDrained = onDrained;
  }

  /** Registers a target or cancels its deregistration. Does nothing when the target is registered. */
  register(id: string, port: number): void {
    const key = targetKey(id, port);
    const known = this.#group.targets.get(key);
    if (known !== undefined && known.health.phase !== 'draining') return;
    const target: Target = { id, port, zone: this.#run.model.instances.get(id)?.record.zone, health: newTarget() };
    this.#group.targets.set(key, target);
    this.#group.hadTargets = true;
    this.#group.ended.delete(key);
    this.#changed(target);
    if (this.#model.reaches(this.#group, target)) this.#checkLater(key, target, this.#scaled(REGISTRATION_SECONDS));
  }

  /** Does nothing when the target is not registered. */
  deregister(id: string, port: number): void {
    const key = targetKey(id, port);
    const target = this.#group.targets.get(key);
    if (target === undefined || target.health.phase === 'draining') return;
    // Without a listener there are no requests in flight, so the target does not drain.
    if (!this.#model.isInUse(this.#group.arn)) {
      this.#remove(key, target);
      return;
    }
    const delayMs = this.#scaled(Number(this.#group.attributes.get('deregistration_delay.timeout_seconds')));
    deregister(target.health, performance.now(), delayMs, this.#options.deregistrationLagMs);
    this.#changed(target);
    this.#setTimer(key, delayMs, () => this.#drained(key, target));
  }

  instanceEnded(instanceId: string): void {
    for (const [key, target] of [...this.#group.targets]) {
      if (this.#resolve(key, target)?.instanceId !== instanceId) continue;
      this.#clearTimer(key);
      this.#model.endTarget(this.#group, key);
      this.#report(target, 'unused', 'Target.InvalidState');
    }
  }

  /** Handles the first listener of the group, the removal of its last one, or a change of the load balancer's `zones`. */
  usageChanged(zones?: readonly string[]): void {
    for (const [key, target] of this.#group.targets) {
      if (target.health.phase === 'draining' || zones?.includes(target.zone ?? '') === false) continue;
      this.#clearTimer(key);
      target.health = newTarget();
      this.#changed(target);
      if (this.#model.reaches(this.#group, target)) this.#checkLater(key, target, this.#scaled(REGISTRATION_SECONDS));
    }
  }

  /** Targets for new requests. */
  candidates(): readonly Candidate[] {
    const targets = routable(
      [...this.#group.targets.values()].filter((target) => this.#model.reaches(this.#group, target)),
      performance.now(),
    );
    return targets.flatMap((target) => this.#resolve(targetKey(target.id, target.port), target) ?? []);
  }

  algorithm(): 'round_robin' | 'least_outstanding_requests' {
    const algorithm = this.#group.attributes.get('load_balancing.algorithm.type');
    return algorithm === 'least_outstanding_requests' ? algorithm : 'round_robin';
  }

  close(): void {
    this.#abort.abort();
    for (const timer of this.#timers.values()) clearTimeout(timer);
    this.#timers.clear();
  }

  #scaled(seconds: number): number {
    return seconds * 1000 * this.#options.timeScale;
  }

  /** Finds the address of a target; null for an unknown instance. */
  #resolve(key: string, { id, port }: Pick<Target, 'id' | 'port'>): Candidate | null {
    const { model, addresses } = this.#run;
    const isInstance = this.#group.targetType === 'instance';
    const found = isInstance
      ? model.instances.get(id)
      : [...model.instances.values()].findLast(({ record }) => record.privateIp === id);
    if (found === undefined) return isInstance ? null : { key, instanceId: null, host: id, port };
    const { instanceId, privateIp } = found.record;
    const localPort = addresses.portsOf(privateIp).get(port) ?? port;
    return { key, instanceId, host: addresses.insideOf(privateIp), port: localPort };
  }

  #checkLater(key: string, target: Target, afterMs: number): void {
    this.#setTimer(key, afterMs, () => void this.#check(key, target));
  }

  async #check(key: string, target: Target): Promise<void> {
    const settings = this.#group.healthCheck;
    const startedMs = performance.now();
    const health = target.health;
    const wasChecked = health.checked;
    health.checked = true;
    if (!wasChecked) this.#changed(target);
    const port = settings.HealthCheckPort === 'traffic-port' ? target.port : Number(settings.HealthCheckPort);
    const at = this.#resolve(key, { id: target.id, port });
    const result =
      at === null
        ? failure({ kind: 'failed' } as const)
        : await checkHealth({
            host: at.host,
            port: at.port,
            path: settings.HealthCheckProtocol === 'TCP' ? null : settings.HealthCheckPath,
            timeoutMs: settings.HealthCheckTimeoutSeconds * 1000,
            disconnectedTimeoutMs: this.#scaled(settings.HealthCheckTimeoutSeconds),
            codes: parseMatcher(settings.Matcher.HttpCode),
            isDisconnected: () => at.instanceId !== null && this.#run.network.isDisconnected(at.instanceId),
            signal: this.#abort.signal,
          });
    // The target may have been deregistered or registered again during the check.
    if (this.#abort.signal.aborted || this.#group.targets.get(key) !== target) return;
    if (target.health !== health || health.phase === 'draining') return;
    const before = health.phase;
    afterCheck(health, result, {
      healthy: settings.HealthyThresholdCount,
      unhealthy: settings.UnhealthyThresholdCount,
    });
    if (health.phase !== before) this.#changed(target);
    if (!this.#model.isInUse(this.#group.arn)) return;
    const spentMs = performance.now() - startedMs;
    this.#checkLater(key, target, Math.max(0, this.#scaled(settings.HealthCheckIntervalSeconds) - spentMs));
  }

  #drained(key: string, target: Target): void {
    // Timers may fire a little early.
    const left = target.health.drainedAtMs - performance.now();
    if (!isGone(target.health, performance.now())) {
      this.#setTimer(key, Math.ceil(left), () => this.#drained(key, target));
      return;
    }
    this.#remove(key, target);
  }

  #remove(key: string, target: Target): void {
    this.#clearTimer(key);
    this.#group.targets.delete(key);
    this.#onDrained(key);
    this.#report(target, 'unused', 'Target.NotRegistered');
  }

  #setTimer(key: string, afterMs: number, run: () => void): void {
    this.#clearTimer(key);
    if (this.#abort.signal.aborted) return;
    const timer = setTimeout(() => {
      this.#timers.delete(key);
      run();
    }, afterMs);
    this.#timers.set(key, timer);
  }

  #clearTimer(key: string): void {
    clearTimeout(this.#timers.get(key));
    this.#timers.delete(key);
  }

  #changed(target: Target): void {
    const { state, reason } = this.#model.describe(this.#group, target);
    this.#report(target, state, reason);
  }

  #report(target: Target, state: TargetHealthState, reason: string | null): void {
    const atMs = wallMs(Date.now());
    const change = { targetGroupArn: this.#group.arn, targetId: target.id, port: target.port, state, reason, atMs };
    this.#run.report({ type: 'target-health', change }, atMs);
  }
}

interface CheckRequest {
  readonly host: string;
  readonly port: number;
  /** Null: the check only opens a connection. */
  readonly path: string | null;
  /** The time scale does not shorten it, because a real program does not respond faster. */
  readonly timeoutMs: number;
  readonly disconnectedTimeoutMs: number;
  /** Ranges of healthy status codes. */
  readonly codes: readonly (readonly [low: number, high: number])[];
  /** True when no packet reaches the target, so that the check times out. */
  readonly isDisconnected: () => boolean;
  readonly signal: AbortSignal;
}

/** Sends one HTTP health check on a new connection. Never rejects. */
function checkHealth(check: CheckRequest): Promise<CheckResult> {
  return new Promise((resolve) => {
    let outgoing: ClientRequest | Socket | undefined;
    const done = (result: CheckResult): void => {
      for (const timer of timers) clearTimeout(timer);
      check.signal.removeEventListener('abort', abort);
      resolve(result);
    };
    const timeout: CheckResult = failure({ kind: 'timeout' });
    const timeOut = (): void => {
      done(timeout);
      outgoing?.destroy();
    };
    const timers = [
      setTimeout(timeOut, check.timeoutMs),
      setTimeout(() => {
        if (outgoing === undefined || check.isDisconnected()) timeOut();
      }, check.disconnectedTimeoutMs),
    ];
    const abort = (): void => {
      done(failure({ kind: 'failed' }));
      outgoing?.destroy();
    };
    check.signal.addEventListener('abort', abort);
    if (check.isDisconnected()) return;
    if (check.path === null) {
      const socket = connect({ host: check.host, port: check.port }, () => {
        socket.destroy();
        done(success(null));
      });
      outgoing = socket.on('error', () => done(failure({ kind: 'failed' })));
      return;
    }
    outgoing = request({
      host: check.host,
      port: check.port,
      path: check.path,
      agent: false,
      headers: { 'user-agent': 'ELB-HealthChecker/2.0', connection: 'close' },
    });
    outgoing.on('response', (response) => {
      response.resume();
      // The network was disconnected during the response. Wait for the timeout.
      if (check.isDisconnected()) return;
      const status = response.statusCode ?? 0;
      const good = check.codes.some(([low, high]) => status >= low && status <= high);
      done(good ? success(null) : failure({ kind: 'code', status }));
    });
    outgoing.on('error', () => {
      if (!check.isDisconnected()) done(failure({ kind: 'failed' }));
    });
    outgoing.end();
  });
}
