import { randomUUID } from 'node:crypto';
import { DEFAULT_EC2 } from '../ec2/model/state.ts';
import type { AwsEmulator } from '../types.ts';
import { type Asset, assetsToPublish, publishAssets, readAssets } from './assets.ts';
import { type Clients, openClients } from './clients.ts';
import { parameterIn } from './dynamic.ts';
import { type ResourceEvent, StackEngine, type StackRequest } from './engine.ts';
import { DeployError } from './errors.ts';
import type { StackFacts } from './forms.ts';
import { NO_NEEDS, type Standing, type TemplateHooks } from './hooks.ts';
import { type Note, type NoteDetails, parameterValues, storeBootstrapVersions } from './parameters.ts';
import type { StackContext } from './resource-type.ts';
import { Stubs } from './stubs.ts';
import { notEvaluated, parseTemplate } from './template.ts';

interface StackInput {
  /** The synthesized template, as parsed JSON. */
  readonly template: unknown;
  /** Default: the parameters of the last deployment. */
  readonly parameters?: Readonly<Record<string, string>>;
  /** Folder that `cdk synth` wrote. Absent or null when the template has no assets. */
  readonly assetsDir?: string | null;
  /** Default: the hooks of the last deployment. A rollback uses them, too. */
  readonly hooks?: TemplateHooks;
}

export interface DeployInput extends StackInput {
  readonly stackName: string;
  /** ARN of the stack. Default: a new one. */
  readonly stackId?: string;
  /** Exports of all stacks. The stack reads and changes them. Default: no other stack exists. */
  readonly exports?: Map<string, string>;
  /** Returns the ARN of the role with which CloudFormation deploys. Default: none. */
  readonly serviceRole?: () => string | null;
  readonly onEvent?: (event: ResourceEvent) => void;
  /** Cancels the creation before its next resource and rolls it back. */
  readonly signal?: AbortSignal;
  /** If this is set, a failed creation is not rolled back, and the function receives the stack. */
  readonly keepFailed?: ((stack: Stack) => void) | undefined;
}

const LOW_PORTS = 1024;
/**
 * Ports below 1024 require root on most systems, so the emulator's listeners use a port that is higher by this number.
 */
const PORT_SHIFT = 8000;
const MAX_NOTES = 500;

/**
 * Deploys a template to the emulator, as CloudFormation does. Rolls back after a failure.
 *
 * @throws DeployError
 */
export async function deploy(input: DeployInput, cloud: AwsEmulator): Promise<Stack> {
  const stack = new Stack(input, cloud);
  try {
    await stack.update(input, input.signal);
    return stack;
  } catch (error) {
    if (input.keepFailed === undefined) {
      await stack.cleanUp().catch(() => {});
      stack.close();
    } else input.keepFailed(stack);
    throw error;
  }
}

/** A deployed stack, and the context of its resources. */
export class Stack implements StackContext {
  readonly cloud: AwsEmulator;
  readonly clients: Clients;
  readonly stack: StackFacts;
  readonly serviceRole: () => string | null;
  readonly #engine: StackEngine;
  readonly #stubs = new Stubs(this);
  readonly #notes = new Map<string, Note>();
  /** Also of earlier deployments, for a rollback. */
  readonly #assets = new Map<string, Asset>();
  readonly #undo: (() => unknown)[] = [];
  #parameters: NonNullable<StackInput['parameters']>;

  constructor(
    { stackName, stackId, exports, onEvent, hooks, parameters, serviceRole, keepFailed }: DeployInput,
    cloud: AwsEmulator,
  ) {
    if (!/^[A-Za-z][A-Za-z0-9-]{0,127}$/.test(stackName)) {
      throw new DeployError('TEMPLATE', `Invalid stack name "${stackName}". Use letters, digits, and hyphens.`);
    }
    const { region } = cloud;
    const { accountId } = DEFAULT_EC2;
    const id = stackId ?? `arn:aws:cloudformation:${region}:${accountId}:stack/${stackName}/${randomUUID()}`;
    this.cloud = cloud;
    this.clients = openClients(cloud);
    this.stack = { name: stackName, id, region, accountId };
    this.serviceRole = serviceRole ?? (() => null);
    this.#parameters = parameters ?? {};
    this.#engine = new StackEngine(this, {
      hooks: hooks ?? {},
      exports: exports ?? new Map(),
      onEvent,
      keepsFailure: keepFailed !== undefined,
    });
    cloud.stackStatuses.set(id, () => this.#engine.status);
    cloud.declared.set(id, this.standing);
  }

  /** Hooks of the current deployment or rollback. */
  get hooks(): TemplateHooks {
    return this.#engine.hooks;
  }

  outputs(): Readonly<Record<string, string>> {
    return Object.fromEntries(this.#engine.outputs);
  }

  /** Physical IDs by logical ID. */
  resources(): Readonly<Record<string, string>> {
    return Object.fromEntries(this.standing().map(({ logicalId, physicalId }) => [logicalId, physicalId]));
  }

  standing = (): readonly Standing[] => this.#engine.resources();

  /** Differences from a deployment to AWS. */
  notes(): readonly Note[] {
    return [...this.#notes.values()];
  }

  /** Applies the changes. @throws DeployError after the previous template was applied again */
  async update(input: StackInput, signal?: AbortSignal): Promise<void> {
    await this.#engine.apply(await this.#prepare(input), signal);
  }

  /**
   * Deletes the stack and returns the resources that its policies retain. @throws DeployError for resources that could
   * not be deleted
   */
  async delete(toRetain: readonly string[] = []): Promise<readonly Standing[]> {
    const retained = await this.#engine.remove(toRetain);
    await this.cleanUp();
    return retained;
  }

  /** Deletes what the deployment created outside the stack. */
  async cleanUp(): Promise<void> {
    for (let undo = this.#undo.at(-1); undo !== undefined; undo = this.#undo.at(-1)) {
      await undo();
      this.#undo.pop();
    }
  }

  /** Closes sockets but deletes no resources. Idempotent. */
  close(): void {
    this.cloud.stackStatuses.delete(this.stack.id);
    this.cloud.declared.delete(this.stack.id);
    this.clients.close();
  }

  assetAt = (bucket: string, key: string): Asset | null => this.#assets.get(`${bucket}/${key}`) ?? null;

  listenerFor = (arn: string): Promise<string> => this.#stubs.listener(arn);

  portOf = (port: number): number => {
    const { ports, keepLowPorts } = this.hooks;
    return ports?.[port] ?? (keepLowPorts !== true && port < LOW_PORTS ? port + PORT_SHIFT : port);
  };

  note = (logicalId: string | null, text: string, details?: NoteDetails): void => {
    if (this.#notes.size < MAX_NOTES) this.#notes.set(`${logicalId}\n${text}`, { logicalId, text, ...details });
  };

  atEnd = (undo: () => unknown): void => void this.#undo.push(undo);

  adaptParameter = async (name: string, value: string): Promise<string> => {
    const parameterOf = (other: string): string | null => parameterIn(this.cloud, other);
    const context = { name, resources: this.standing(), portOf: this.portOf, parameterOf, runDir: this.cloud.runDir };
    const adapted = this.hooks.parameter?.(value, context);
    for (const bucket of adapted?.buckets ?? []) await this.#stubs.bucket(bucket);
    for (const [arn, keys] of adapted?.secrets ?? []) this.#stubs.secret(arn, keys);
    for (const arn of adapted?.parameters ?? []) this.#stubs.parameter(arn);
    for (const arn of adapted?.roles ?? []) this.#stubs.role(arn);
    for (const { text, ...details } of adapted?.changes ?? []) this.note(name, text, details);
    return adapted?.value ?? value;
  };

  async #prepare(input: StackInput): Promise<StackRequest> {
    const { template: json, parameters = this.#parameters, assetsDir, hooks = this.hooks } = input;
    const { cloud, stack, note } = this;
    const template = parseTemplate(json);
    for (const part of notEvaluated(template)) note(null, `The emulator does not evaluate ${part}.`);
    if (assetsDir !== undefined && assetsDir !== null) {
      const { files, images } = readAssets(assetsDir, stack);
      for (const asset of files) this.#assets.set(`${asset.bucket}/${asset.key}`, asset);
      if (images > 0) note(null, 'The emulator does not build the container images of the app.');
      await publishAssets(this, assetsToPublish(files, template));
      storeBootstrapVersions(template, cloud.parameters, this.atEnd);
    }
    const made = parameterValues(template, parameters, (name) => parameterIn(cloud, name), stack);
    for (const { logicalId, text, ...details } of made.notes) note(logicalId, text, details);
    const { subnets, targetGroups } = hooks.needs?.(json, { region: cloud.region, parameters }) ?? NO_NEEDS;
    for (const { arn, healthPath } of targetGroups) await this.#stubs.targetGroup(arn, healthPath);
    for (const { subnetId, zone } of subnets) {
      if (!cloud.addSubnet(subnetId, zone)) continue;
      this.atEnd(() => cloud.removeSubnet(subnetId));
      note(null, `The subnet ${subnetId} belongs to another stack. The emulator uses a subnet in ${zone} instead.`);
    }
    this.#parameters = parameters;
    return { template, parameters: made.values, hooks };
  }
}
