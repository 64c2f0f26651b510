/** The stack with the cluster, and the stacks that it depends on. They are deployed before it, and deleted after it. */
import { countText } from '@synkti/core/text/format';
import {
  type AwsEmulator,
  deploy,
  type JsonObject,
  type ResourceEvent,
  type RunningEmulator,
  type Stack,
  type Standing,
  stubReason,
  type TemplateHooks,
} from '@synkti/emulator';
import type { StackSource } from './assembly.ts';
import { withoutWait, withShorterWait } from './change.ts';

interface StacksOptions {
  readonly cloud: AwsEmulator;
  readonly hooks: TemplateHooks;
  /** Of all templates. */
  readonly parameters: Readonly<Record<string, string>>;
  /** The factor for the times that only make people wait. Default: 1. */
  readonly waitScale?: number;
  /** Prints one line. */
  readonly report: (text: string) => void;
}

export class DeployedStacks {
  readonly #options: StacksOptions;
  /** In the order of their last deployment, because a new version can add stacks that the cluster's stack needs. */
  readonly #stacks = new Map<string, Stack>();
  readonly #exports = new Map<string, string>();
  readonly #templates = new Map<string, StackSource['template']>();
  /** These get the events of a stack in place of the report, by its name. */
  readonly #observers = new Map<string, typeof reportOf>();

  constructor(options: StacksOptions) {
    this.#options = options;
  }

  /**
   * Creates the stacks or updates them, in this order. Returns the last one.
   *
   * @param waits true: the last stack waits for the proof of its version, if its template does
   * @throws DeployError
   */
  async deploy(before: readonly StackSource[], last: StackSource, waits = false): Promise<Stack> {
    for (const source of before) await this.#deploy({ ...source, template: withoutWait(source.template) });
    if (!waits) return this.#deploy({ ...last, template: withoutWait(last.template) });
    const { waitScale = 1, report } = this.#options;
    const stack = await this.#deploy({ ...last, template: withShorterWait(last.template, waitScale) });
    // The result says whether the version has baked, and which alarms were ignored.
    const isWatched = stack.standing().some(({ properties }) => properties.IsWatched === true);
    const results = Object.entries(stack.outputs()).filter(([name]) => isWatched && name.includes('DeploymentResult'));
    for (const [, result] of results) report(`deployment result: ${result}`);
    return stack;
  }

  async #deploy({ name, template, assetsDir }: StackSource): Promise<Stack> {
    const { cloud, hooks, parameters, report } = this.#options;
    // CloudFormation refuses a parameter that a template does not declare, such as one of the app's other version.
    const { Parameters: declared = {} } = template as { readonly Parameters?: object };
    const own = Object.entries(parameters).filter(([parameter]) => Object.hasOwn(declared, parameter));
    const input = { template, assetsDir, parameters: Object.fromEntries(own) };
    const known = this.#stacks.get(name);
    this.#templates.set(name, template);
    if (known !== undefined) {
      this.#stacks.delete(name);
      this.#stacks.set(name, known);
      await known.update(input);
      return known;
    }
    const onEvent = (event: ResourceEvent): void => (this.#observers.get(name) ?? reportOf)(event, report);
    const stack = await deploy({ ...input, stackName: name, hooks, exports: this.#exports, onEvent }, cloud);
    this.#stacks.set(name, stack);
    const all = stack.standing();
    const stubs = all.filter((one) => stubReason(one) !== null).length;
    const more = stubs === 0 ? '' : `, and stubs for ${countText(stubs, 'other')}`;
    report(`stack ${name} deployed: ${countText(all.length - stubs, 'resource')}${more}`);
    return stack;
  }

  /** Hands the stacks over to the emulator's CloudFormation, so that `cdk deploy` updates them. */
  handOver({ stacks }: RunningEmulator): void {
    for (const [name, stack] of this.#stacks)
      if (!this.#observers.has(name))
        this.#observers.set(name, stacks.adopt(stack, this.#templates.get(name) as JsonObject));
  }

  /** If two stacks have an output of the same name, the later stack counts. */
  outputs(): Readonly<Record<string, string>> {
    return Object.fromEntries([...this.#stacks.values()].flatMap((stack) => Object.entries(stack.outputs())));
  }

  standing(): readonly Standing[] {
    return [...this.#stacks.values()].flatMap((stack) => stack.standing());
  }

  /** Returns the resources that the templates retain. @throws DeployError */
  async delete(): Promise<readonly Standing[]> {
    const retained: Standing[] = [];
    for (const stack of [...this.#stacks.values()].reverse()) retained.push(...(await stack.delete()));
    return retained;
  }

  close(): void {
    for (const stack of this.#stacks.values()) stack.close();
  }
}

function reportOf({ what, logicalId, type, ms, reason }: ResourceEvent, report: (text: string) => void): void {
  // Most stages of the wait only pass a result on.
  if (type === 'Custom::SynktiProof' && what !== 'failed' && ms < 3_000) return;
  if (what === 'failed') report(`${logicalId} (${type}) failed: ${reason?.split('\n')[0] ?? 'no reason given'}`);
  else if (what !== 'created' && what !== 'deleted') report(`${logicalId} (${type}) was ${what}`);
  // Synkti's own resources mean nothing to users, except for the wait.
  else if (/^Custom::(?!Synkti(?!Proof))/.test(type))
    report(`${logicalId} (${type}) was ${what} in ${(ms / 1_000).toFixed(1)} s`);
}
