/**
 * CloudFormation. If the cluster has a bake time or alarms, a deployment runs the real stages of the wait, and restores
 * the previous deployment if one of them fails. Otherwise it only writes the spec and announces that, and a story rolls
 * back by itself.
 */
import { runScript } from '@synkti/aws/fallback/run';
import { keepLargerSize } from '@synkti/core/fallback/kept-size';
import { NO_SHORTAGE, PENDING, type StackRequest, type StackResponse } from '@synkti/core/fallback/stack';
import { isWatched } from '@synkti/core/spec/deployment';
import { workloadsDigest } from '@synkti/core/spec/revision';
import { type Spec, specParameterName } from '@synkti/core/spec/spec';
import { after } from '@synkti/core/time';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { reportDeployment } from '@synkti/lambda/deployment-events';
import { waitForProof } from '@synkti/lambda/proof';
import { CLUSTER } from './setup.ts';
import type { SpecChange, World } from './world.ts';

/** The time in which a stage works. */
const STAGE_MS = 855 * SECOND_MS;
/** From a failure to the restored spec. */
const ROLLBACK_MS = 20 * SECOND_MS;

/** From the new spec to the function that launches the nodes. An agent can poll the spec in between. */
const SLOTS_MS = 70 * SECOND_MS;

interface UpdateOptions {
  readonly isRollback?: boolean;
  /** The app's new size. */
  readonly desired?: number | undefined;
}

export interface Deployment {
  readonly spec: Spec;
  readonly startedMs: number;
  readonly isRollback: boolean;
  /** Null while it waits, and for good if it has not waited or the next one has cancelled it. */
  response: StackResponse | null;
}

type Deployed = Pick<Spec, 'workloads' | 'launch' | 'deployment'>;

export class Stack {
  /** The first one has created the cluster. */
  readonly history: Deployment[] = [];
  /** The deployment that is waiting or rolling back. */
  current: Deployment | null = null;
  /** When a deployment or `synkti update` last wrote the spec. */
  writtenMs = 0;
  /** An earlier version whose files or permissions are gone, so that its new nodes fail. */
  revoked: { readonly spec: Spec; readonly defect: 'exits' | 'boot' } | null = null;
  /** Whether `synkti scale` had changed the size before the last deployment, and the app's size if that has changed it. */
  #hadOverride = false;
  #resizedFrom: number | undefined;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  create(): void {
    this.#start(false);
  }

  /** CloudFormation creates a version of the launch template for each change, also in a rollback. */
  update(
    { workloads, launch, deployment = {} }: Deployed,
    hasNewTemplate: boolean,
    { isRollback = false, desired }: UpdateOptions = {},
  ): void {
    const world = this.#world;
    const hasOverride = world.spec.appSize !== undefined || (isRollback && this.#hadOverride);
    this.#hadOverride = hasOverride;
    const size = { ...sizeOfApp(world.spec), ...(desired !== undefined && { desired }) };
    this.#resizedFrom = desired === undefined || isRollback ? undefined : sizeOfApp(world.spec).desired;
    const templateVersion = hasNewTemplate ? world.cloud.newTemplateVersion() : world.spec.launch.templateVersion;
    const { exactVersion: _, resolvesTags: __, ...deployed } = launch;
    this.write({ ...size, workloads, deployment, launch: { ...deployed, templateVersion } });
    if (!world.isSound(world.spec)) world.checks.hasOnlyLosses = false;
    this.#start(isRollback);
    if (hasOverride) world.queue.spawn(this.#keepSize());
  }

  async #keepSize(): Promise<void> {
    const world = this.#world;
    const stackId = String(this.history.length - 1);
    const parts = world.functions.partsOf('deployment');
    world.calmFromMs = Math.max(world.calmFromMs, world.queue.nowMs + SLOTS_MS);
    await parts.pause(SLOTS_MS);
    const { version } = world.spec;
    const options = { untilMs: after(world.context().nowMs, 5 * MINUTE_MS), configRetryMs: 0 };
    await runScript(keepLargerSize(specParameterName(CLUSTER), stackId, options), parts);
    if (world.spec.version !== version) world.checks.onChange();
  }

  write(change: SpecChange): void {
    this.writtenMs = this.#world.queue.nowMs;
    this.#world.publish(change);
  }

  /** A node that has not booted has no workloads yet. */
  isRevoked(templateDigest: string | undefined, workloads?: Spec['workloads']): boolean {
    const { spec, defect } = this.revoked ?? {};
    if (spec === undefined || spec.launch.templateDigest !== templateDigest) return false;
    return workloads === undefined ? defect === 'boot' : workloadsDigest(spec) === workloadsDigest({ workloads });
  }

  /** A stage that belongs to a cancelled deployment ends as in a rollback. */
  statusOf(stackId: string): string {
    return this.history[Number(stackId)] === this.current ? 'UPDATE_IN_PROGRESS' : 'UPDATE_ROLLBACK_IN_PROGRESS';
  }

  #start(isRollback: boolean): void {
    const { spec, queue, deployments, setup, functions } = this.#world;
    const deployment = { spec, startedMs: queue.nowMs, isRollback, response: null };
    deployments.push(spec);
    this.history.push(deployment);
    this.#world.checks.rollouts.onDeployment(deployment);
    if (isRollback || this.#world.checks.rollouts.isRollingBack) this.#world.announce('rollback');
    this.current = isWatched(spec) && !isRollback ? deployment : null;
    if (this.current !== null) queue.spawn(this.#wait(deployment));
    else if (setup.functions === 'all') queue.spawn(reportDeployment(functions.handlerPartsOf('deployment'), {}));
  }

  async #wait(deployment: Deployment): Promise<void> {
    const world = this.#world;
    const { stages } = world.setup;
    const parts = world.functions.handlerPartsOf('deployment');
    const index = this.history.indexOf(deployment);
    const request = { type: index === 0 ? 'Create' : 'Update', stackId: String(index) } as StackRequest;
    for (let number = 1; deployment.response === null; number++) {
      const isLast = number === stages;
      const stage = { previous: PENDING, isLast, shortage: NO_SHORTAGE, hasNodes: true, isWatched: true } as const;
      const response = await waitForProof(parts, request, stage, after(world.context().nowMs, STAGE_MS));
      if (this.current !== deployment) return;
      if (response.data?.Result !== PENDING) deployment.response = response;
    }
    world.note(`(the deployment ends with ${deployment.response.status}: ${deployment.response.reason})`);
    world.checks.rollouts.onResponse(deployment, deployment.response);
    // A story keeps a cluster whose creation has failed, as `cdk deploy --no-rollback` does.
    const former = deployment.response.status === 'FAILED' ? this.history[index - 1]?.spec : undefined;
    if (former !== undefined) await parts.pause(ROLLBACK_MS);
    if (this.current !== deployment) return;
    this.current = null;
    if (former === undefined) return;
    world.note('(CloudFormation rolls back)');
    world.calmFromMs = Math.max(world.calmFromMs, world.queue.nowMs);
    world.checks.commands++;
    world.stir();
    this.update(former, former.launch.templateDigest !== world.spec.launch.templateDigest, {
      isRollback: true,
      desired: this.#resizedFrom,
    });
    world.checks.onChange();
  }
}

/** The size as the template has it. */
function sizeOfApp({ desired, scaling, appSize }: Spec): SpecChange {
  if (appSize === undefined) return { desired };
  if (scaling === undefined) return { desired: appSize.desired, appSize: undefined };
  const { pin: _, totalVCpuMax: __, ...rules } = scaling;
  const { pinnedFrom: ___, ...limits } = appSize;
  return { scaling: { ...rules, ...limits }, appSize: undefined };
}
