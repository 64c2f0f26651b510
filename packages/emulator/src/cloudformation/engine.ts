/**
 * Creates, updates, and deletes the resources of a stack. Independent resources are created and updated in parallel.
 *
 *     apply:  for each resource after its dependencies:  nothing | create | update | replace
 *             then, in reverse order:   delete replaced resources, and resources that the template no longer has
 *     remove: delete all resources in reverse order; if one fails, its dependencies remain for the next deletion
 *
 * A failed first deployment is rolled back completely. A failed update is rolled back to the previous template.
 * Resources with a Retain policy remain and are reported. With `required`, stubs replace resources that the emulator
 * cannot create.
 */

import { randomBytes } from 'node:crypto';
import { messageOf } from '@synkti/core/text/error-message';
import { isObject, type Json, type JsonObject } from '../json.ts';
import { AwsError } from '../wire/error.ts';
import { lookUp, resolveDynamic } from './dynamic.ts';
import { DeployError, RollbackError } from './errors.ts';
import { newName, schemaOf } from './forms.ts';
import { changeOf, creationOrder, dependencyGraph, type Graph, inParallel } from './graph.ts';
import type { Standing, TemplateHooks } from './hooks.ts';
import { outputKey, resolveValue } from './intrinsics.ts';
import { Props } from './props.ts';
import type { Call, ResourceType, ResourceTypes, StackContext } from './resource-type.ts';
import { stackScope } from './scope.ts';
import { recorded, stubReason } from './stub-resource.ts';
import type { Resource, Template } from './template.ts';
import { BALANCER } from './types/balancer.ts';
import { customResource } from './types/custom.ts';
import { FUNCTION } from './types/function.ts';
import { IAM } from './types/iam.ts';
import { MESSAGING } from './types/messaging.ts';
import { MONITORING } from './types/monitoring.ts';
import { NETWORK } from './types/network.ts';
import { STORAGE } from './types/storage.ts';

/** The resource types that do something. The emulator only records all others. */
const TYPES: ResourceTypes = { ...NETWORK, ...IAM, ...STORAGE, ...BALANCER, ...FUNCTION, ...MESSAGING, ...MONITORING };

function typeOf(name: string): ResourceType {
  if (name.startsWith('Custom::') || name === 'AWS::CloudFormation::CustomResource') return customResource;
  return (Object.hasOwn(TYPES, name) ? TYPES[name] : undefined) ?? recorded;
}

/** An existing resource with its deletion policies. */
interface Entry {
  readonly standing: Standing;
  /** Its direct dependencies. */
  readonly needs: ReadonlySet<string>;
  readonly policies: Pick<Resource, 'DeletionPolicy' | 'UpdateReplacePolicy'>;
}

export interface ResourceEvent {
  readonly what: 'created' | 'updated' | 'replaced' | 'deleted' | 'retained' | 'failed';
  readonly logicalId: string;
  readonly type: string;
  readonly physicalId: string | null;
  readonly ms: number;
  readonly reason: string | null;
}

interface EngineOptions {
  /** Hooks of the first deployment. */
  readonly hooks: TemplateHooks;
  /** Exports of all stacks. */
  readonly exports: Map<string, string>;
  readonly onEvent: ((event: ResourceEvent) => void) | undefined;
  /** True if a failed first deployment keeps its resources. */
  readonly keepsFailure: boolean;
}

export interface StackRequest {
  readonly template: Template;
  readonly parameters: ReadonlyMap<string, Json>;
  readonly hooks: TemplateHooks;
}

export class StackEngine {
  readonly #context: StackContext;
  readonly #options: EngineOptions;
  /** Hooks of the current deployment or rollback. */
  hooks: TemplateHooks;
  /** The status of the stack, as CloudFormation names it. */
  status = 'CREATE_IN_PROGRESS';
  /** In the order of creation. */
  #entries = new Map<string, Entry>();
  /** Replaced resources that still exist. */
  #replaced: Entry[] = [];
  #outputs: ReadonlyMap<string, string> = new Map();
  #exported: readonly string[] = [];
  #applied: StackRequest | null = null;

  constructor(context: StackContext, options: EngineOptions) {
    this.#context = context;
    this.#options = options;
    this.hooks = options.hooks;
  }

  get outputs(): ReadonlyMap<string, string> {
    return this.#outputs;
  }

  resources(): Standing[] {
    return [...this.#entries.values()].map(({ standing }) => standing);
  }

  /** @throws DeployError after the rollback */
  async apply(request: StackRequest, signal?: AbortSignal): Promise<void> {
    const former = this.#applied;
    const [operation, rollback] =
      former === null ? (['CREATE', 'ROLLBACK'] as const) : (['UPDATE', 'UPDATE_ROLLBACK'] as const);
    try {
      this.status = `${operation}_IN_PROGRESS`;
      await this.#apply(request, signal);
      this.#applied = request;
      this.status = `${operation}_COMPLETE`;
    } catch (error) {
      const failure = asDeployError(error, null, '');
      if (former === null && this.#options.keepsFailure) {
        this.status = 'CREATE_FAILED';
        throw failure;
      }
      this.status = `${rollback}_IN_PROGRESS`;
      const leftovers = await this.#rollBack(former);
      this.status = `${rollback}_${leftovers === null ? 'COMPLETE' : 'FAILED'}`;
      throw leftovers === null ? failure : new RollbackError(failure, leftovers, error);
    }
  }

  /**
   * Deletes the resources and returns those that their policies retain. @throws DeployError for resources that could
   * not be deleted
   */
  async remove(toRetain: readonly string[] = []): Promise<Standing[]> {
    const retained: Standing[] = [];
    let failure: unknown = null;
    await this.#deleteReplaced().catch((error) => {
      failure = error;
    });
    const stillNeeded = new Set(this.#replaced.flatMap(({ needs }) => [...needs]));
    for (const [id, { standing, needs, policies }] of [...this.#entries].reverse()) {
      if (!stillNeeded.has(id)) {
        try {
          const policy = toRetain.includes(id) ? 'Retain' : policies.DeletionPolicy;
          if (!(await this.#remove(standing, policy))) retained.push(standing);
          this.#entries.delete(id);
        } catch (error) {
          // Continue with the other resources.
          failure ??= error;
        }
      }
      if (this.#entries.has(id)) for (const one of needs) stillNeeded.add(one);
    }
    if (failure !== null) throw failure;
    this.#applied = null;
    this.#outputs = new Map();
    this.#export(new Map());
    return retained;
  }

  async #apply(request: StackRequest, signal?: AbortSignal): Promise<void> {
    const { template, parameters, hooks } = request;
    const context = this.#context;
    this.hooks = hooks;
    const scope = stackScope({
      exports: this.#options.exports,
      template,
      parameters,
      stack: context.stack,
      zones: context.cloud.zones(),
      standing: (id) => (after.has(id) ? this.#entries.get(id)?.standing : undefined),
    });
    const after = new Set<string>();
    const resources = new Map(
      [...template.Resources].filter(([, { Condition }]) => Condition === undefined || scope.condition(Condition)),
    );
    const graph = dependencyGraph(resources, (condition) => scope.condition(condition));
    const order = creationOrder(graph);
    const required = hooks.required?.(resources, graph) ?? null;
    if (required === null) refuseUnknown(resources);
    await inParallel(order, graph, async (id) => {
      const resource = resources.get(id);
      if (resource === undefined) return;
      if (signal?.aborted === true) throw new DeployError('RESOURCE', `${id}: Resource creation canceled`, id);
      const { Type: type, Properties } = resource;
      const needs = graph.get(id) ?? new Set();
      const started = performance.now();
      const before = this.#entries.get(id);
      // The emulator failed to create it, and would fail again.
      if (before !== undefined && (stubReason(before.standing) ?? '') !== '') {
        after.add(id);
        return;
      }
      let properties: JsonObject = {};
      try {
        await hooks.beforeResource?.(id);
        const resolved = resolveDynamic(resolveValue(Properties, scope), (reference) => lookUp(context, reference));
        if (isObject(resolved)) properties = resolved;
        const made = await this.#settle(id, { type, properties }, before, started);
        // Resources that existed before keep their position, because a replacement may depend on later ones.
        if (made.fresh) this.#entries.delete(id);
        this.#entries.set(id, { standing: made.standing, needs, policies: resource });
        after.add(id);
      } catch (error) {
        const failure = asDeployError(error, id, type);
        if (before === undefined && required !== null && this.#canStub(failure, id, graph, required)) {
          const made = recorded.put(this.#callOf(id, { type, properties }, null));
          const memo = { stub: failure.message };
          const standing = { logicalId: id, type, properties, attributes: {}, ...made, memo };
          this.#entries.set(id, { standing, needs, policies: resource });
          after.add(id);
          return;
        }
        this.#report('failed', { logicalId: id, type, physicalId: null }, started, failure.message);
        throw failure;
      }
    });
    if (signal?.aborted && this.#applied !== null) throw new DeployError('RESOURCE', 'Resource update canceled');
    await this.#deleteReplaced();
    for (const [id, { standing, policies }] of [...this.#entries].reverse()) {
      if (after.has(id)) continue;
      await this.#remove(standing, policies.DeletionPolicy);
      this.#entries.delete(id);
    }
    // Use the order of dependencies, which an update may have changed.
    this.#entries = new Map(order.flatMap((id) => entryOf(id, this.#entries.get(id))));
    const outputs = new Map<string, string>();
    const exported = new Map<string, string>();
    for (const [name, { Value, Export, Condition }] of template.Outputs) {
      if (Condition !== undefined && !scope.condition(Condition)) continue;
      const text = String(resolveValue(Value, scope));
      outputs.set(name, text);
      exported.set(outputKey(context.stack.name, name), text);
      if (Export !== undefined) exported.set(String(resolveValue(Export.Name, scope)), text);
    }
    this.#outputs = outputs;
    this.#export(exported);
  }

  /** Replaces the exports of this stack. */
  #export(exported: ReadonlyMap<string, string>): void {
    const { exports } = this.#options;
    for (const name of this.#exported) exports.delete(name);
    for (const [name, text] of exported) exports.set(name, text);
    this.#exported = [...exported.keys()];
  }

  /** A stub can replace a resource that is not required, if the emulator lacks a feature or another stub is the reason. */
  #canStub(failure: DeployError, id: string, graph: Graph, required: ReadonlySet<string>): boolean {
    if (required.has(id)) return false;
    const isStub = (one: string): boolean => {
      const entry = this.#entries.get(one);
      return entry !== undefined && stubReason(entry.standing) !== null;
    };
    return failure.code === 'UNSUPPORTED' || [...(graph.get(id) ?? [])].some(isStub);
  }

  async #settle(
    id: string,
    request: Pick<Standing, 'type' | 'properties'>,
    before: Entry | undefined,
    started: number,
  ): Promise<{ readonly standing: Standing; readonly fresh: boolean }> {
    const { put, immutable: own = [] } = typeOf(request.type);
    const { immutable } = schemaOf(request.type);
    const fixed = own === 'all' ? own : [...immutable, ...own];
    const change = before === undefined ? null : changeOf(before.standing, request, fixed);
    if (before !== undefined && change?.kind === 'none') return { standing: before.standing, fresh: false };
    const old = this.#replaced.find(
      ({ standing }) => standing.logicalId === id && changeOf(standing, request, fixed).kind === 'none',
    );
    if (before !== undefined && change?.kind === 'replace' && old !== undefined) {
      // A rollback restores the replaced resource, because the name of a resource is unique.
      this.#replaced = [...this.#replaced.filter((one) => one !== old), before];
      this.#report('replaced', old.standing, started, change.because);
      return { standing: old.standing, fresh: true };
    }
    const kept = change?.kind === 'update' ? (before?.standing ?? null) : null;
    const call = this.#callOf(id, request, kept);
    const { physicalId = call.name, attributes = kept?.attributes ?? {}, memo = kept?.memo ?? {} } = await put(call);
    const ignored = call.props.ignored([...immutable, ...(own === 'all' ? [] : own)]);
    if (ignored.length > 0) this.#context.note(id, `The emulator ignores ${ignored.join(', ')}.`);
    const standing = { logicalId: id, ...request, physicalId, attributes, memo };
    // A custom resource that returns another ID has created another resource.
    if (before !== undefined && physicalId !== kept?.physicalId) this.#replaced.push(before);
    const why = change?.kind === 'replace' ? change.because : null;
    const changed = change?.kind === 'update' ? change.properties.join(', ') : why;
    this.#report(change === null ? 'created' : kept === null ? 'replaced' : 'updated', standing, started, changed);
    return { standing, fresh: kept === null };
  }

  #callOf(
    logicalId: string,
    { type, properties }: Pick<Standing, 'type' | 'properties'>,
    before: Standing | null,
  ): Call {
    const context = this.#context;
    const props = new Props(properties, `${logicalId} (${type})`, logicalId);
    const [property, maxLength] = typeOf(type).name ?? ['', 100];
    const made = (): string => newName({ logicalId, type }, context.stack, randomBytes(6).toString('hex'), maxLength);
    return { logicalId, type, context, props, before, name: before?.physicalId ?? props.text(property) ?? made() };
  }

  async #deleteReplaced(): Promise<void> {
    for (let entry = this.#replaced.at(-1); entry !== undefined; entry = this.#replaced.at(-1)) {
      await this.#remove(entry.standing, entry.policies.UpdateReplacePolicy);
      this.#replaced.pop();
    }
  }

  /** Returns false when the policy retains the resource. @throws DeployError */
  async #remove(standing: Standing, policy: Resource['DeletionPolicy']): Promise<boolean> {
    if ((stubReason(standing) ?? '') !== '') return true;
    const started = performance.now();
    if (policy === 'Retain' || policy === 'RetainExceptOnCreate') {
      this.#report('retained', standing, started, `its policy is ${policy}`);
      return false;
    }
    try {
      await typeOf(standing.type).remove?.(standing, this.#context);
    } catch (error) {
      const failure = asDeployError(error, standing.logicalId, standing.type, 'deleted');
      this.#report('failed', standing, started, failure.message);
      throw failure;
    }
    this.#report('deleted', standing, started, null);
    return true;
  }

  /** Rolls back. Returns the resources that could not be restored or deleted, or null. */
  async #rollBack(former: StackRequest | null): Promise<string | null> {
    try {
      if (former !== null) await this.#apply(former);
      else {
        // `Retain` also keeps the resources of a failed first deployment, but this policy does not.
        for (const [id, entry] of this.#entries) {
          if (entry.policies.DeletionPolicy !== 'RetainExceptOnCreate') continue;
          this.#entries.set(id, { ...entry, policies: { ...entry.policies, DeletionPolicy: 'Delete' } });
        }
        await this.remove();
      }
      return null;
    } catch (error) {
      return messageOf(error);
    }
  }

  #report(
    what: ResourceEvent['what'],
    resource: Pick<ResourceEvent, 'logicalId' | 'type' | 'physicalId'>,
    started: number,
    reason: string | null,
  ): void {
    const { logicalId, type, physicalId } = resource;
    this.#options.onEvent?.({ what, logicalId, type, physicalId, ms: performance.now() - started, reason });
  }
}

/** @throws DeployError for types that AWS does not have */
function refuseUnknown(resources: Template['Resources']): void {
  // `cdk synth` adds AWS::CDK::Metadata, for which AWS publishes no schema.
  const unknown = [...resources].find(
    ([, { Type }]) => /^AWS::(?!CDK::Metadata$)/.test(Type) && schemaOf(Type).ref.length === 0,
  );
  if (unknown === undefined) return;
  const [id, { Type }] = unknown;
  throw new DeployError('TEMPLATE', `${id}: AWS has no resource type ${Type}.`, id);
}

const entryOf = (id: string, entry: Entry | undefined): [string, Entry][] => (entry === undefined ? [] : [[id, entry]]);

function asDeployError(error: unknown, logicalId: string | null, type: string, done = 'deployed'): DeployError {
  if (error instanceof DeployError) return error;
  const { name, message } = error instanceof Error ? error : { name: '', message: String(error) };
  // The SDK's errors have the code as their name.
  const named = error instanceof AwsError ? error.code : name;
  const code = named === '' || named === 'Error' ? '' : `${named}: `;
  return new DeployError(
    'RESOURCE',
    `${logicalId ?? 'The stack'} (${type}) could not be ${done}: ${code}${message}`,
    logicalId,
    error,
  );
}
