import type { InstanceStateChange, StateReason } from '@aws-sdk/client-ec2';
import { after, type Context, wallMs } from '@synkti/core/time';
import { AwsError } from '../../wire/error.ts';
import { change, emit, instanceOf, isEnded, newId, seenMs, setState, stateOutput, visibleInstance } from './state.ts';
import type {
  Announce,
  Due,
  Ec2Model,
  EndCause,
  Instance,
  InstanceState,
  InterruptionAction,
  MaintenanceEvent,
  Transition,
} from './types.ts';

/** TerminateInstances. Idempotent, but one invalid ID fails the whole call. @throws AwsError */
export function terminate(
  model: Ec2Model,
  instanceIds: readonly string[],
  ctx: Context,
  skipsShutdown = false,
): InstanceStateChange[] {
  const asOfMs = seenMs(model, ctx);
  const instances = instanceIds.map((id) => visibleInstance(model, id, asOfMs));
  return instances.map((instance) => {
    const { instanceId, record } = instance;
    // Without a shutdown of the operating system, the programs get no signal.
    if (skipsShutdown && record.state === 'running') emit(model, { type: 'failed', instanceId, wallMs: ctx.wallMs });
    if (!isEnded(record.state)) shutDown(model, instance, 'user', ctx);
    const CurrentState = stateOutput(instance.record.state);
    return { InstanceId: instanceId, CurrentState, PreviousState: stateOutput(record.state) };
  });
}

/** Terminates an instance whose machine shut itself down. @throws AwsError */
export function shutDownFromInside(model: Ec2Model, instanceId: string, ctx: Context): void {
  const instance = instanceOf(model, instanceId);
  if (!isEnded(instance.record.state)) shutDown(model, instance, 'guest', ctx);
}

/** Terminates a new instance, because its volume cannot be encrypted. @throws AwsError */
export const refuseVolumeKey = (model: Ec2Model, instanceId: string, ctx: Context): void =>
  shutDown(model, instanceOf(model, instanceId), 'failure', ctx, UNUSABLE_KEY);

export interface Interrupt {
  /** Default: the instance's own interruption behavior. */
  readonly action?: InterruptionAction;
  /** Time between the notice and the interruption; 0 for an immediate interruption. */
  readonly noticeMs: number;
  /** Default `both`. */
  readonly announce?: Announce;
}

/** Interrupts a spot instance. @throws AwsError for instances that are not spot instances or not running. */
export function interrupt(model: Ec2Model, instanceId: string, how: Interrupt, ctx: Context): void {
  const instance = instanceOf(model, instanceId);
  const { record } = instance;
  if (record.lifecycle !== 'spot') {
    throw new AwsError('UnsupportedOperation', `Instance ${instanceId} is on-demand, so it cannot be interrupted`);
  }
  if (record.state !== 'running' && record.state !== 'pending') throw notAlive(instanceId, record.state);
  if (record.interruption !== null) return;
  const interruption = {
    action: how.action ?? record.interruptionBehavior,
    atMs: after(ctx.wallMs, how.noticeMs),
    announce: how.announce ?? 'both',
  };
  change(model, instance, { interruption }, ctx);
  schedule(instance, { atMs: after(ctx.nowMs, how.noticeMs), what: 'reclaim' });
  emit(model, { type: 'interruption-notice', instanceId, interruption, wallMs: ctx.wallMs });
}

/** Sends a rebalance recommendation. Repeated calls update its time. @throws AwsError */
export function recommendRebalance(model: Ec2Model, instanceId: string, ctx: Context): void {
  const instance = instanceOf(model, instanceId);
  if (isEnded(instance.record.state)) throw notAlive(instanceId, instance.record.state);
  change(model, instance, { rebalanceNoticeMs: ctx.wallMs }, ctx);
  emit(model, { type: 'rebalance-recommendation', instanceId, wallMs: ctx.wallMs });
}

/** @throws AwsError */
export function scheduleMaintenance(
  model: Ec2Model,
  instanceId: string,
  what: Pick<MaintenanceEvent, 'Code' | 'NotBefore' | 'NotAfter'>,
  ctx: Context,
): MaintenanceEvent {
  const instance = instanceOf(model, instanceId);
  if (isEnded(instance.record.state)) throw notAlive(instanceId, instance.record.state);
  const event: MaintenanceEvent = {
    InstanceEventId: newId('instance-event', ctx.rng),
    Description: `The instance is scheduled for ${what.Code.replace('-', ' ')}`,
    ...what,
  };
  change(model, instance, { maintenance: [...instance.record.maintenance, event].slice(-10) }, ctx);
  emit(model, { type: 'maintenance', instanceId, event, wallMs: ctx.wallMs });
  return event;
}

/**
 * Stops the machine without notice. EC2 detects the failure after `seenAfterMs` and terminates the instance. If it is
 * null, the instance stays `running` with failing status checks. @throws AwsError
 */
export function fail(model: Ec2Model, instanceId: string, seenAfterMs: number | null, ctx: Context): void {
  const instance = instanceOf(model, instanceId);
  if (isEnded(instance.record.state)) throw notAlive(instanceId, instance.record.state);
  change(model, instance, { statusOk: false }, ctx);
  if (seenAfterMs !== null) schedule(instance, { atMs: after(ctx.nowMs, seenAfterMs), what: 'failed-seen' });
  emit(model, { type: 'failed', instanceId, wallMs: ctx.wallMs });
}

/** Makes the instance older, for behavior that depends on its age. @throws AwsError */
export function age(model: Ec2Model, instanceId: string, byMs: number, ctx: Context): void {
  const instance = instanceOf(model, instanceId);
  change(model, instance, { launchTimeMs: wallMs(instance.record.launchTimeMs - byMs) }, ctx);
}

const notAlive = (instanceId: string, state: InstanceState): AwsError =>
  new AwsError('IncorrectInstanceState', `The instance '${instanceId}' is ${state}`);

/**
 * Applies all due changes, each at its scheduled time even if this call is late. Returns the transitions since the last
 * call, oldest first.
 */
export function advance(model: Ec2Model, ctx: Context): Transition[] {
  for (let next = earliestDue(model, ctx); next !== null; next = earliestDue(model, ctx)) {
    const { instance, item } = next;
    instance.due = instance.due.filter((one) => one !== item);
    const lateMs = ctx.nowMs - item.atMs;
    apply(model, instance, item, { rng: ctx.rng, nowMs: item.atMs, wallMs: after(ctx.wallMs, -lateMs) });
  }
  const transitions = model.outbox;
  model.outbox = [];
  return transitions;
}

/** Equal times are ordered by launch. The loop ends because no change makes more than one other change due. */
function earliestDue(model: Ec2Model, ctx: Context): { instance: Instance; item: Due } | null {
  let earliest: { instance: Instance; item: Due } | null = null;
  for (const instance of model.instances.values()) {
    for (const item of instance.due) {
      if (item.atMs <= ctx.nowMs && item.atMs < (earliest?.item.atMs ?? Number.POSITIVE_INFINITY)) {
        earliest = { instance, item };
      }
    }
  }
  return earliest;
}

function apply(model: Ec2Model, instance: Instance, item: Due, ctx: Context): void {
  const { record } = instance;
  switch (item.what) {
    case 'run':
      if (record.state === 'pending') {
        setState(model, instance, 'running', 'launch', ctx, { runningSinceMs: ctx.wallMs });
      }
      return;
    case 'reclaim':
      if (isEnded(record.state)) return;
      emit(model, { type: 'reclaimed', instanceId: instance.instanceId, wallMs: ctx.wallMs });
      if (record.interruption?.action === 'terminate') shutDown(model, instance, 'interruption', ctx);
      else {
        cancelAll(instance);
        const stateReason = reason('Server.SpotInstanceShutdown', 'interrupted');
        setState(model, instance, 'stopping', 'interruption', ctx, { stateReason });
        schedule(instance, { atMs: after(ctx.nowMs, model.options.shutdownMs), what: 'stopped' });
      }
      return;
    case 'stopped':
      if (record.state === 'stopping') setState(model, instance, 'stopped', 'interruption', ctx);
      return;
    case 'failed-seen':
      if (!isEnded(record.state)) shutDown(model, instance, 'failure', ctx);
      return;
    case 'terminated':
      if (record.state === 'terminated') return;
      setState(model, instance, 'terminated', causeOf(instance), ctx);
      schedule(instance, { atMs: after(ctx.nowMs, model.options.visibleMs), what: 'forget' });
      return;
    case 'forget':
      model.instances.delete(instance.instanceId);
      return;
  }
}

const reason = (Code: string, text: string): StateReason => ({ Code, Message: `${Code}: ${text}` });

const REASONS: Readonly<Record<EndCause, StateReason>> = {
  user: reason('Client.UserInitiatedShutdown', 'User initiated shutdown'),
  guest: reason('Client.InstanceInitiatedShutdown', 'Instance initiated shutdown'),
  interruption: reason('Server.SpotInstanceTermination', 'Spot instance termination'),
  failure: reason('Server.InternalError', 'Internal error'),
};

const UNUSABLE_KEY = reason('Client.InvalidKMSKey.InvalidState', 'The KMS key provided is in an incorrect state');

function causeOf(instance: Instance): EndCause {
  const { stateReason } = instance.record;
  if (stateReason === UNUSABLE_KEY) return 'failure';
  return (Object.keys(REASONS) as EndCause[]).find((cause) => REASONS[cause] === stateReason) ?? 'user';
}

function shutDown(
  model: Ec2Model,
  instance: Instance,
  cause: EndCause,
  ctx: Context,
  stateReason = REASONS[cause],
): void {
  cancelAll(instance);
  const time = new Date(ctx.wallMs).toISOString().slice(0, 19).replace('T', ' ');
  setState(model, instance, 'shutting-down', cause, ctx, {
    stateReason,
    transitionReason:
      cause === 'user' || cause === 'guest' ? `User initiated (${time} GMT)` : `Service initiated (${time} GMT)`,
  });
  schedule(instance, { atMs: after(ctx.nowMs, model.options.shutdownMs), what: 'terminated' });
}

function cancelAll(instance: Instance): void {
  instance.due = [];
}

function schedule(instance: Instance, item: Due): void {
  instance.due = [...instance.due, item];
}
