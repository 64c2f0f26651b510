/**
 * Makes a deployment wait until the version of the cluster has proved itself. The lifecycle function runs for at most
 * 15 minutes, and a model can need longer. So the wait is a chain of custom resources, called stages. A stage passes its
 * result on, and the next one waits only if the result is pending.
 */
import { CfnOutput, CustomResource, Duration, Lazy } from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import { withStartTimeouts } from '../failover.ts';
import type { OwnCluster } from '../own-cluster.ts';
import { type Fallback, LIFECYCLE_TIMEOUT } from './fallback.ts';

/** Same text as in core/fallback/stack.ts. */
const PENDING = 'pending';
/** The function reserves the rest of its time for the response. */
const STAGE = Duration.seconds(830);
/** Downloads extend the boot timeout, so a deployment can always wait for about an hour. */
const MIN_STAGES = 4;
const MAX_STAGES = 16;
/** A version that fails on one node gets another one in another zone. */
const TRIALS = 2;
/** For the agents to read the spec, the launch, and the proof. */
const AROUND_BOOT = Duration.minutes(15);

/** The default of `failover.bootTimeout`. */
const BOOT_TIMEOUT = Duration.minutes(10);
const MAX_BAKE_TIME = Duration.hours(3);

/** The longest time until a version has proved itself, in ms. */
function proofMs(cluster: OwnCluster): number {
  const { bootTimeout } = withStartTimeouts(cluster._props.failover ?? {}, cluster._workloads);
  const boot = bootTimeout === undefined || bootTimeout.isUnresolved() ? BOOT_TIMEOUT : bootTimeout;
  const { trialTime } = cluster._props.deployment ?? {};
  const trialMs = trialTime == null || trialTime.isUnresolved() ? 0 : trialTime.toMilliseconds();
  return TRIALS * (boot.toMilliseconds() + trialMs) + AROUND_BOOT.toMilliseconds();
}

/** The longest bake time that fits into all stages after the proof. */
export function maxBakeTime(cluster: OwnCluster): Duration {
  const minutes = Math.floor((MAX_STAGES * STAGE.toMilliseconds() - proofMs(cluster)) / 60_000);
  return Duration.minutes(Math.max(0, Math.min(MAX_BAKE_TIME.toMinutes(), minutes)));
}

/** The wait, and an output with its result. Both come after the slots and the triggers of the reconciler. */
export class ProofWait {
  readonly #cluster: OwnCluster;
  readonly #scope: Construct;
  readonly #fallback: Fallback;
  readonly #slots: CustomResource;
  readonly #stages: CustomResource[] = [];
  #isWatched: true | undefined;

  constructor(cluster: OwnCluster, scope: Construct, fallback: Fallback, slots: CustomResource) {
    this.#cluster = cluster;
    this.#scope = scope;
    this.#fallback = fallback;
    this.#slots = slots;
    if (cluster._props.waitForHealthyNode === false) {
      const value = `The deployment did not wait for a healthy node. ${slots.getAttString('Shortage')}`;
      new CfnOutput(scope, 'Result', { value });
      return;
    }
    const needed = Math.ceil(proofMs(cluster) / STAGE.toMilliseconds());
    while (this.#stages.length < Math.min(MAX_STAGES, Math.max(MIN_STAGES, needed))) this.#addStage();
    new CfnOutput(scope, 'Result', { value: Lazy.string({ produce: () => this.#result }) });
  }

  /**
   * Makes the wait as long as possible, because the synth cannot know how long a whole rollout takes.
   * @param room how many resources this may add to the stack
   */
  extend(room = MAX_STAGES): void {
    if (this.#stages.length === 0) return;
    this.#isWatched = true;
    const stages = Math.min(MAX_STAGES, this.#stages.length + room);
    while (this.#stages.length < stages) this.#addStage();
  }

  get #result(): string {
    return this.#stages.at(-1)?.getAttString('Result') ?? PENDING;
  }

  #addStage(): void {
    const number = this.#stages.length + 1;
    const stage = new CustomResource(this.#scope, `Wait${number}`, {
      resourceType: 'Custom::SynktiProof',
      serviceToken: this.#fallback.lifecycle.handler.functionArn,
      serviceTimeout: LIFECYCLE_TIMEOUT,
      properties: {
        Previous: this.#result,
        IsLast: Lazy.any({ produce: () => number === this.#stages.length }),
        IsWatched: Lazy.any({ produce: () => this.#isWatched }),
        Shortage: this.#slots.getAttString('Shortage'),
        Nodes: this.#slots.getAttString('Nodes'),
        // Updates this resource when the spec changes.
        Spec: this.#cluster.specParameter.stringValue,
      },
    });
    if (number === 1) stage.node.addDependency(...this.#fallback.triggers);
    this.#stages.push(stage);
  }
}
